# Restricts the clinic's Shoots to Seeds in the EU.
apiVersion: core.gardener.cloud/v1beta1
kind: SeedBinding
metadata:
  name: clinic-eu
  namespace: gardenprojectgroup-clinic
seedSelector:
  matchLabels:
    example.com/location: eu
