# Reserves one Seed for the bank.
apiVersion: core.gardener.cloud/v1beta1
kind: SeedBinding
metadata:
  name: bank-private
  namespace: gardenprojectgroup-bank
taintSeed: true
seedSelector:
  matchLabels:
    name.seed.gardener.cloud/zurich: "true"
