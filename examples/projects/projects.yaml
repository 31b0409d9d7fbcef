# The projects of two customers.
apiVersion: core.gardener.cloud/v1beta1
kind: Project
metadata:
  name: records
spec:
  members:
  - kind: User
    name: clinic-admin
    role: owner
    roles: [project-group-assigner]
---
apiVersion: core.gardener.cloud/v1beta1
kind: Project
metadata:
  name: imaging
spec:
  members:
  - kind: User
    name: clinic-admin
    role: owner
    roles: [project-group-assigner]
---
apiVersion: core.gardener.cloud/v1beta1
kind: Project
metadata:
  name: loans
spec:
  members:
  - kind: User
    name: bank-admin
    role: owner
    roles: [project-group-assigner]
---
apiVersion: core.gardener.cloud/v1beta1
kind: Project
metadata:
  name: cards
spec:
  members:
  - kind: User
    name: bank-admin
    role: owner
    roles: [project-group-assigner]
