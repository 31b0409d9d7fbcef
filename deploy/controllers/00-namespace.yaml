# `kubectl apply -f DIRECTORY` reads files in name order. rbac.yaml repeats the namespace, so that it also works alone.
apiVersion: v1
kind: Namespace
metadata:
  name: allot-system
