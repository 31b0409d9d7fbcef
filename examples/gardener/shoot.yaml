# A workerless Shoot of project blog, which is in no group.
apiVersion: core.gardener.cloud/v1beta1
kind: Shoot
metadata:
  name: web
  namespace: garden-blog
spec:
  cloudProfile: {name: sandbox}
  region: lab
  kubernetes: {version: 1.35.4}
  provider: {type: sandbox}
