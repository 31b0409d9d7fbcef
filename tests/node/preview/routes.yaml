# Further routes to the chart's Service. The test replaces HOST_NAME.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: api}
spec:
  parentRefs: [{name: gateway}]
  hostnames: [api.HOST_NAME]
  rules:
  - matches: [{path: {type: PathPrefix, value: /api}}]
    filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}]
    backendRefs: [{name: web, port: 80}]
  # This path shows that the route is published, and wakes nothing.
  - matches: [{path: {type: Exact, value: /robots.txt}}]
    backendRefs: [{name: web, port: 80}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: private
  annotations: {traefik.ingress.kubernetes.io/router.middlewares: password@file}
spec:
  rules:
  - host: private.HOST_NAME
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
