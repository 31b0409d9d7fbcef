// Drives the console in Chromium. The tests share one platform and run in order.
//
// With SCREENSHOTS set to a directory, the accessibility test saves every view there in both themes and widths.

import assert from "node:assert/strict";
import path from "node:path";
import { after, afterEach, before, test } from "node:test";

import axe from "axe-core";

import { Platform, eventually, kill, launchBrowser, openPage } from "./harness.js";
import { populate, views } from "./landscape.js";

/** @typedef {import("playwright-core").Page} Page */

const HOSTILE = `</td><img/src=x/onerror=alert(1)><script>alert("x")</script>`;
/** The rules whose result depends on the theme or the width. */
const VISUAL_RULES = ["color-contrast", "scrollable-region-focusable"];
/** @typedef {{colorScheme: "light" | "dark", width: number, rules?: string[]}} Variant */
/** @type {Variant[]} */
const VARIANTS = [
  { colorScheme: "light", width: 1280 },
  { colorScheme: "dark", width: 390, rules: VISUAL_RULES },
];
/** @type {Variant[]} */
const SCREENSHOT_VARIANTS = [
  { colorScheme: "light", width: 390, rules: VISUAL_RULES },
  { colorScheme: "dark", width: 1280, rules: VISUAL_RULES },
];

const platform = await Platform.create();
const browser = await launchBrowser();
let adminUrl = "";
/** @type {{page: Page, errors: string[]}[]} */
const opened = [];

before(async () => {
  await platform.start();
  await populate(platform);
  adminUrl = (await platform.startConsole()).url;
});

afterEach(async () => {
  for (const { page, errors } of opened.splice(0)) {
    await page.context().close();
    assert.deepEqual(errors, []);
  }
});

after(() => Promise.all([browser.close(), platform.destroy()]));

async function open(url = adminUrl) {
  const tab = await openPage(browser, url);
  opened.push(tab);
  await tab.page.locator("main:not([aria-busy])").waitFor();
  return tab.page;
}

/**
 * Waits until a text is visible.
 * @param {Page | import("playwright-core").Locator} scope
 * @param {string | RegExp} text
 */
function see(scope, text) {
  return scope.getByText(text).filter({ visible: true }).first().waitFor();
}

/**
 * Opens the dialog of an action, checks its command, and confirms it.
 * @param {Page} page
 * @param {string} label
 * @param {string} command
 */
async function confirm(page, label, command) {
  await page.getByRole("button", { name: label }).click();
  await see(page.getByRole("dialog"), `${command} --kubeconfig ${platform.dir}`);
  await page.getByRole("dialog").getByRole("button", { name: label }).click();
}

/**
 * Runs axe with all its default rules, or only with `rules`.
 * @param {Page} page
 * @param {string[]} [rules]
 */
async function checkAccessibility(page, rules) {
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
  const options = JSON.stringify({ resultTypes: ["violations"], preload: false, runOnly: rules });
  /** @type {axe.Result[]} */
  const violations = await page.evaluate(`axe.run(${options}).then((results) => results.violations)`);
  assert.deepEqual(
    violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${page.url()} ${id}: ${html}`)),
    [],
  );
}

/**
 * Takes a request from its denial to its deletion.
 * @param {Page} page
 * @param {string} namespace
 */
async function requestLifecycle(page, namespace) {
  const purpose = `for-${namespace}`;
  await platform.apply("Purpose", purpose, {
    dedicated: true,
    allowedNamespaces: { matchLabels: { approved: "true" } },
  });
  await page.getByRole("link", { name: "Request a cluster" }).first().click();
  await page.getByLabel("Name", { exact: true }).fill("app");
  await page.getByLabel("Namespace").fill(namespace);
  assert.equal(await page.getByLabel("Purpose", { exact: true }).inputValue(), "mcp");
  await see(page, "would create a Cluster from local/local");
  await page.getByLabel("Purpose", { exact: true }).selectOption(purpose);
  await see(page, "would be Denied: NamespaceNotAllowed");
  await see(page, `allot request app -n ${namespace} --purpose ${purpose}`);
  assert.equal(await platform.kubectl("get", "clusterrequests", "-n", namespace, "-o", "name"), "");

  await page.getByRole("button", { name: "Create request" }).click();
  await page.waitForURL(`/requests/${namespace}/app`);
  await see(page, "ClusterRequest in namespace");
  await see(page, "Denied: NamespaceNotAllowed");
  await eventually(async () => {
    const shown = await page.locator(".notice > div, .remedies span").allTextContents();
    const printed = await platform.run("ALLOT", ["explain", "request", "app", "-n", namespace]);
    assert.ok(shown.length >= 3 && shown.every((text) => printed.includes(text)), `${shown}\n${printed}`);
  });

  await platform.kubectl("label", "namespace", namespace, "approved=true");
  await see(page.locator(".page-header"), "Ready");
  await page.getByRole("button", { name: "Request access" }).click();
  await page.getByLabel("Role").selectOption("view");
  await page.getByLabel("Duration").fill("soon");
  await page.keyboard.press("Enter");
  await see(page, '"soon" is not a valid duration');
  await page.getByLabel("Duration").fill("8h");
  await see(page, `allot create cluster app -n ${namespace} --role view --ttl 8h`);
  await checkAccessibility(page);
  await page.getByRole("dialog").getByRole("button", { name: "Request access" }).click();

  const [download] = await Promise.all([
    page.waitForEvent("download"),
    confirm(page, "Download kubeconfig", `allot access app -n ${namespace} --static`),
  ]);
  assert.equal(download.suggestedFilename(), "app.kubeconfig");
  const kubeconfig = path.join(platform.dir, `${namespace}-app.kubeconfig`);
  await download.saveAs(kubeconfig);
  const get = (/** @type {string} */ resource) => platform.kubectl("--kubeconfig", kubeconfig, "get", resource);
  assert.match(await eventually(() => get("namespaces")), /kube-system/);
  await assert.rejects(get("secrets"), /Forbidden/);

  await confirm(page, "Revoke", `kubectl delete accessrequest app -n ${namespace}`);
  await see(page, "No access");
  await eventually(() => assert.rejects(get("namespaces"), /Unauthorized|logged in/));

  await page.getByRole("button", { name: "Delete request" }).click();
  await page.getByRole("button", { name: "Cancel" }).click();
  assert.match(await platform.kubectl("get", "clusterrequests", "-n", namespace), /Granted/);
  await confirm(page, "Delete request", `allot delete cluster app -n ${namespace}`);
  await page.waitForURL("/requests");
  assert.equal(await platform.kubectl("get", "clusterrequests", "-n", namespace, "-o", "name"), "");
}

test("every view is accessible in both themes, and fits a narrow screen", async () => {
  const page = await open();
  const directory = process.env.SCREENSHOTS;
  const variants = directory ? [...VARIANTS, ...SCREENSHOT_VARIANTS] : VARIANTS;
  for (const [name, view] of Object.entries(await views(platform))) {
    // Staying in the document saves loading axe again.
    await page.evaluate((url) => {
      history.pushState(null, "", url);
      dispatchEvent(new PopStateEvent("popstate"));
    }, view);
    await page.locator("main:not([aria-busy], :has(.preview:empty))").waitFor();
    assert.deepEqual(await page.locator(".problem").allTextContents(), [], view);
    for (const { colorScheme, width, rules } of variants) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize({ width, height: 900 });
      if (directory) {
        await page.screenshot({ path: path.join(directory, `${name}-${colorScheme}-${width}.png`), fullPage: true });
      }
      assert.ok((await page.evaluate(() => document.documentElement.scrollWidth)) <= width, `${view} at ${width}`);
      await checkAccessibility(page, rules);
    }
  }
});

test("an administrator takes a request from denial to deletion", async () => {
  await platform.kubectl("create", "namespace", "ops");
  const page = await open();
  await see(page, "1 MaxClustersReached");
  await requestLifecycle(page, "ops");
});

test("a tenant does the same, and sees only its namespace", async () => {
  const page = await open((await platform.startConsole(await platform.createTenant("team"))).url);
  await see(page, /This page covers [^;]*ClusterRequests[^;]* in team\./);
  assert.doesNotMatch(await page.locator("main").innerText(), /payments|storefront/);
  await requestLifecycle(page, "team");
  await page.goto("/requests/payments/ledger");
  await page.getByRole("heading", { name: "You do not have access" }).waitFor();
  await checkAccessibility(page);
});

test("hostile text stays text", async () => {
  const page = await open();
  const check = async () => {
    await see(page.locator("main"), HOSTILE);
    assert.equal(await page.locator("main img, main script").count(), 0);
  };
  const permissions = [{ rules: [{ apiGroups: [""], resources: ["configmaps"], verbs: ["get"] }] }];
  const access = { requestRef: { name: "ledger" }, permissions };
  const manifest = {
    apiVersion: "cluster.openmcp.cloud/v1",
    kind: "AccessRequest",
    metadata: { name: "odd" },
    spec: access,
  };
  await platform.run(
    "KUBECTL",
    ["create", "-n", "payments", "-f", "-", "--as", HOSTILE, "--as-group", "system:masters"],
    JSON.stringify(manifest),
  );
  for (const view of [
    "/requests/payments/ledger",
    `/search?q=${encodeURIComponent(HOSTILE)}`,
    `/clusters/a/${encodeURIComponent(HOSTILE)}`,
  ]) {
    await page.goto(view);
    await check();
  }
  await page.goto("/requests/new");
  await page.getByLabel("Kubernetes version").fill(HOSTILE);
  await check();
});

test("the keyboard navigates, searches and switches the theme", async () => {
  const page = await open();
  await page.keyboard.type("gc");
  await page.getByRole("heading", { name: "Clusters", exact: true }).waitFor();
  await page.keyboard.type("/legacy");
  await see(page, "1 result for");
  for (const key of ["Escape", "j", "Enter"]) await page.keyboard.press(key);
  await page.getByRole("heading", { name: "legacy" }).waitFor();
  await see(page, "Rejected candidates");
  const candidates = await page.locator("td[data-label=Candidate]").allTextContents();
  assert.deepEqual(candidates, [...new Set(candidates)]);
  assert.equal(await page.locator("a.breadcrumb").getAttribute("href"), "/requests");
  await page.goBack();
  await see(page, "1 result for");

  const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const light = await background();
  await page.keyboard.press("t");
  await page.reload();
  await see(page, "1 result for");
  assert.notEqual(await background(), light);
});

test("an update keeps the focus, typed text and open details", async () => {
  const page = await open();
  await page.goto("/requests");
  await page.getByLabel("Filter requests").fill("payments");
  await page.getByRole("link", { name: "storefront/redesign" }).waitFor({ state: "detached" });
  await page.getByRole("link", { name: "payments/ledger" }).focus();
  await platform.apply("ClusterRequest", "payments/another", { purposes: ["unknown"] });
  await see(page, "UnknownPurpose");
  assert.equal(await page.locator(":focus").textContent(), "payments/ledger");
  assert.equal(await page.getByLabel("Filter requests").inputValue(), "payments");

  await page.keyboard.press("n");
  await page.getByText("More options").click();
  await page.getByLabel("Purpose", { exact: true }).selectOption("workload");
  await page.getByLabel("Name prefix").fill("shop-");
  await platform.apply("Purpose", "added", { dedicated: true });
  await page.locator("option[value=added]").waitFor({ state: "attached" });
  assert.equal(await page.locator("details[open] :focus").inputValue(), "shop-");
  assert.equal(await page.getByLabel("Purpose", { exact: true }).inputValue(), "workload");
});

test("a page recovers from restarts of the platform and the console", async () => {
  const first = await platform.startConsole();
  const page = await open(first.url);
  assert.doesNotMatch(page.url(), /token/);
  await kill(platform.server);
  await see(page, "This page may be out of date");
  await see(page, "payments/legacy");
  await platform.start();
  await platform.apply("ClusterRequest", "payments/restarted", { purposes: ["unknown"] });
  await see(page, "payments/restarted");
  await see(page.locator("#connection"), "Live");

  await kill(first.child);
  await see(page, "Console stopped");
  const second = await platform.startConsole(platform.kubeconfig, new URL(first.url).host);
  await see(page, "This browser has no valid token");
  assert.doesNotMatch(await page.locator("main").innerText(), /payments/);
  await page.goto(second.url);
  await see(page, "payments/restarted");
});

test("long lists are paged", async () => {
  const items = Array.from({ length: 51 }, (_, index) => ({
    apiVersion: "cluster.openmcp.cloud/v1alpha1",
    kind: "ClusterRequest",
    metadata: { name: `bulk-${100 + index}`, namespace: "default" },
    spec: { purposes: ["unknown"] },
  }));
  await platform.run("KUBECTL", ["create", "-f", "-"], JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  const page = await open();
  await page.goto("/requests?q=bulk");
  await see(page, "1–50 of 51");
  await page.getByRole("link", { name: "Next" }).click();
  await see(page, "51–51 of 51");
  assert.deepEqual(await page.locator("tbody a").allTextContents(), ["default/bulk-150"]);
});
