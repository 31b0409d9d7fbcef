# The group that receives a private Seed.
apiVersion: core.gardener.cloud/v1beta1
kind: ProjectGroup
metadata:
  name: bank
spec:
  members:
  - kind: User
    name: bank-admin
    role: owner
    roles: [project-group-assigner]
  projects: [loans]
