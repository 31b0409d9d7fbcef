- id: self-managed-high-availability
  purpose: Clusters that run their own control plane
  link: docs/concepts/release-profiles.md
- id: ibm-cloud-managed
  purpose: Clusters that have only worker nodes
  link: docs/concepts/release-profiles.md
