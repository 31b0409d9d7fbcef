# Deploys an application into each registered preview of the namespace `team-a`.
apiVersion: argoproj.io/v1alpha1
kind: ApplicationSet
metadata:
  name: previews
  namespace: argocd
spec:
  generators:
  - clusters:
      selector:
        matchLabels:
          allotment.dev/namespace: team-a
          preview: "true"
  template:
    metadata:
      name: "{{name}}"
    spec:
      project: default
      source:
        repoURL: https://git.example.com/shop.git
        path: deploy
        targetRevision: main
      destination:
        server: "{{server}}"
        namespace: default
      syncPolicy:
        automated: {prune: true, selfHeal: true}
