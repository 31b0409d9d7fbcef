# Restarts the controllers that openmcp-operator has deployed every week, so that they read their renewed kubeconfigs.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: restart-controllers
  namespace: openmcp-system
spec:
  schedule: "0 3 * * 2"
  jobTemplate:
    spec:
      template:
        spec:
          serviceAccountName: restart-controllers
          restartPolicy: OnFailure
          containers:
          - name: kubectl
            image: registry.k8s.io/kubectl:v1.36.3
            # openmcp-operator owns the Deployments, and would revert the change that `kubectl rollout restart` makes.
            args:
            - delete
            - pods
            - --namespace=openmcp-system
            - --selector=app.kubernetes.io/managed-by=openmcp-operator,app.kubernetes.io/component=controller
            - --wait=false
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: restart-controllers
  namespace: openmcp-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: restart-controllers
  namespace: openmcp-system
rules:
- apiGroups: [""]
  resources: [pods]
  verbs: [list, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: restart-controllers
  namespace: openmcp-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: restart-controllers}
subjects:
- {kind: ServiceAccount, name: restart-controllers, namespace: openmcp-system}
