# Reserves the Seeds of the finance department for the projects of its group.
apiVersion: core.gardener.cloud/v1beta1
kind: SeedBinding
metadata:
  name: finance-only
  namespace: gardenprojectgroup-finance
taintSeed: true
seedSelector:
  matchLabels: {department: finance}
