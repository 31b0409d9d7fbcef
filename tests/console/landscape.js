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
    ["payments/ledger", ["--purpose", "mcp", "--ttl", "72h"]],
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
    "request-granted": "/requests/storefront/checkout",
    "request-new": "/requests/new",
    clusters: "/clusters",
    cluster: `/clusters/${cluster}`,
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
