# The values of the Helm chart that start the provider for the namespaces in setup.yaml.
extraArgs:
- --openmcp-namespace=openmcp-system=openmcp-onboarding
- --openmcp-namespace=mcp--*[core.openmcp.cloud/mcp-namespace=team-a]=openmcp-team-a
- --openmcp-namespace=mcp--*[core.openmcp.cloud/mcp-namespace=team-b]=openmcp-team-b
