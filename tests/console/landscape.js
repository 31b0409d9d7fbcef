// Fills a platform with objects for every view.

import { readFile } from "node:fs/promises";
import path from "node:path";

import { ROOT, eventually } from "./harness.js";

/** @param {import("./harness.js").Platform} platform */
export async function populate(platform) {
  for (const namespace of ["payments", "storefront", "team-green"])
    await platform.kubectl("create", "namespace", namespace);
  const files = ["projects/garden", "projects/projects", "catalog/central", "catalog/longer", "control-planes/demo"];
  await platform.kubectl("apply", ...files.flatMap((file) => ["-f", `examples/${file}.yaml`]));
  const fleet = await readFile(path.join(ROOT, "examples/fleet/hosted.yaml"), "utf8");
  await platform.run(
    "KUBECTL",
    ["apply", "-f", "-"],
    fleet.replaceAll("PAYLOAD", path.join(ROOT, "examples/fleet/payload")),
  );
  const ready = JSON.stringify({ status: { conditions: [{ type: "Ready", status: "True" }] } });
  await platform.kubectl("patch", "seeds", "paris", "zurich", "--subresource=status", "--type=merge", "-p", ready);
  for (const file of ["clinic", "bank", "eu-only", "private-seed"])
    await eventually(() => platform.kubectl("apply", "-f", `examples/projects/${file}.yaml`));
  await eventually(() => platform.kubectl("apply", "-n", "garden-records", "-f", "examples/projects/shoot.yaml"));

  await platform.apply("Purpose", "preview", { dedicated: false, maxTenants: 2, maxClusters: 1 });
  /** @type {[string, string[]][]} */
  const granted = [
    ["payments/ledger", ["--purpose", "mcp", "--ttl", "72h", "--lifetime", "168h"]],
    ["storefront/checkout", ["--purpose", "preview", "--role", "edit", "--ttl", "8h"]],
    ["storefront/catalog", ["--purpose", "preview", "--role", "view"]],
  ];
  for (const [key, flags] of granted) {
    const [namespace = "", name = ""] = key.split("/");
    await eventually(() => platform.run("ALLOT", ["create", "cluster", name, "-n", namespace, ...flags]));
  }
  await platform.apply("ClusterRequest", "storefront/redesign", { purposes: ["preview"] });
  await platform.apply("ClusterRequest", "payments/legacy", { purposes: ["mcp"], kubernetes: { version: "1.19" } });
  for (const [key, reason] of Object.entries({
    "storefront/redesign": "MaxClustersReached",
    "payments/legacy": "VersionNotOffered",
  })) {
    const [namespace = "", name = ""] = key.split("/");
    await platform.kubectl(
      "wait",
      "-n",
      namespace,
      `clusterrequest/${name}`,
      `--for=jsonpath={.status.reason}=${reason}`,
      "--timeout=60s",
    );
  }
  await platform.run("ALLOT", ["create", "snapshot", "golden", "--cluster", "ledger", "-n", "payments"]);
  const shoot = await readFile(path.join(ROOT, "examples/projects/shoot.yaml"), "utf8");
  const pending = `${shoot.replace("name: app", "name: archive")}  seedSelector: {matchLabels: {tier: cold}}`;
  await platform.run("KUBECTL", ["apply", "-n", "garden-records", "-f", "-"], pending);
  await platform.run("ALLOT", ["create", "team", "shop", "--clusters", "4", "--cpu", "20", "--memory", "64Gi"]);
  await platform.run("ALLOT", ["invite", "reviewer", "--team", "shop", "--role", "viewer"]);
  await platform.run("ALLOT", ["team", "add", "shop", "--group", "oidc:shop"]);
  await platform.run("ALLOT", ["create", "cluster", "staging", "-n", "garden-shop"]);
  await addImportedProfile(platform);
  await addInfrastructure(platform);
}

/** @type {(apiVersion: string, kind: string, name: string, spec: object) => object} */
const object = (apiVersion, kind, name, spec) => ({ apiVersion, kind, metadata: { name }, spec });
const api = "cluster.openmcp.cloud/v1alpha1";

/**
 * Adds one cluster whose profile promises Pods. That is an imported logical cluster, because these tests have no kubelet.
 * @param {import("./harness.js").Platform} platform
 */
export async function addImportedProfile(platform) {
  const kubeconfig = await platform.run("ALLOT", ["create", "cluster", "lab", "--static", "--write-kubeconfig", "-"]);
  const items = [
    { apiVersion: "v1", kind: "Secret", metadata: { name: "lab", namespace: "allot-planes" }, stringData: { kubeconfig } },
    object(`existing.${api}`, "ProviderConfig", "lab", {
      providerRef: "existing",
      kubeconfigRef: { name: "lab" },
      traits: ["kubernetes.io/apis/compute"],
    }),
    object(api, "ClusterProvider", "existing", { package: "builtin:existing" }),
  ];
  await platform.run("KUBECTL", ["create", "-f", "-"], JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  await platform.kubectl("wait", "clusterprovider/existing", "--for=jsonpath={.status.profiles[0].name}=lab");
}

/**
 * Adds a provider, a host and a pool that are not ready.
 * @param {import("./harness.js").Platform} platform
 */
async function addInfrastructure(platform) {
  const items = [
    object(`virtual.${api}`, "ProviderConfig", "edge", {
      providerRef: "virtual",
      host: { kubeconfigRef: { name: "edge" } },
    }),
    object(api, "ClusterProvider", "virtual", { package: "builtin:virtual" }),
    object(api, "ClusterProvider", "metal", { package: "registry.example/metal:1.0" }),
    object("controlplane.cluster.x-k8s.io/v1alpha4", "NodePool", "workers", {
      controlPlane: "edge",
      source: { manual: {} },
    }),
  ];
  await platform.run("KUBECTL", ["create", "-f", "-"], JSON.stringify({ apiVersion: "v1", kind: "List", items }));
}

/**
 * Returns the path of each view, by the name of its screenshot.
 * @param {import("./harness.js").Platform} platform
 */
export async function views(platform) {
  const template = "jsonpath={.status.clusterRef.namespace}/{.status.clusterRef.name}";
  const cluster = await platform.kubectl("get", "clusterrequest", "checkout", "-n", "storefront", "-o", template);
  return {
    overview: "/",
    requests: "/requests",
    "request-denied": "/requests/payments/legacy",
    "request-granted": "/requests/payments/ledger",
    events: "/requests/payments/legacy?tab=events",
    yaml: "/requests/payments/legacy?tab=yaml",
    "request-edit": "/requests/payments/legacy/edit",
    "request-new": "/requests/new",
    clusters: "/clusters",
    cluster: `/clusters/${cluster}`,
    snapshots: "/snapshots",
    snapshot: "/snapshots/payments/golden",
    teams: "/teams",
    team: "/teams/shop",
    providers: "/providers",
    provider: "/providers/local",
    hosts: "/hosts",
    host: "/hosts/edge",
    nodes: "/nodes",
    "node-pool": "/nodes/default/workers",
    "control-planes": "/control-planes",
    "control-plane": "/control-planes/default/demo",
    placement: "/placement",
    seed: "/placement/seeds/paris",
    shoot: "/placement/shoots/garden-records/app",
    profiles: "/profiles?within=all",
    profile: "/profiles/central",
    "private-profile": "/profiles/team-green/own",
    releases: "/releases",
    fleet: "/releases/local/hosted",
    search: "/search?q=re",
  };
}
