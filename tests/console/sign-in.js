// The tests of company sign-in, with the console and with `allot login`. They start both servers as the guides say,
// and run in order. `sign-in.soak.js` runs them with the small issuer, and `keycloak.soak.js` with Keycloak.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import path from "node:path";
import { after, before, test } from "node:test";

import { block, shell } from "./guide.js";
import { eventually, freePort, kill, launchBrowser, program, TIMEOUT_MS } from "./harness.js";

/** @typedef {import("playwright-core").Page} Page */

/**
 * An issuer, and a TLS proxy for the console that sets `Referrer-Policy: no-referrer`. The ID tokens of a user whose
 * name starts with `short` expire within seconds.
 * @typedef {object} Company
 * @property {(backend: string) => Promise<{issuer: string, console: string}>} start Returns the two URLs.
 * @property {(user: string, groups: string[]) => Promise<void>} join Adds a user, who may be new, to groups.
 * @property {(page: Page, user: string) => Promise<void>} authenticate Completes the issuer's pages.
 * @property {(page: Page, user: string, code: string) => Promise<void>} [enterDeviceCode] Only Keycloak has it.
 * @property {(user: string) => Promise<number>} countGrants Counts the logins that a refresh token can renew.
 * @property {() => Promise<void>} stopIssuer
 */

/** With these, an ID token has about 100 KiB. */
const MANY_GROUPS = Array.from({ length: 1000 }, (_, index) => `/${"department-".repeat(5)}a/a-project-${index}`);

/**
 * @param {Page} page
 * @param {string} text
 */
function sees(page, text) {
  return page.getByText(text).filter({ visible: true }).first().waitFor();
}

/**
 * @param {import("./site.js").Site} site Has the directory and the certificate.
 * @param {Company} company
 */
export async function testSignIn(site, company) {
  const browser = await launchBrowser();
  const backend = `127.0.0.1:${await freePort()}`;
  const env = {
    HOME: site.platform.dir,
    PATH: `${path.dirname(program("ALLOT"))}:${process.env.PATH}`,
    SSL_CERT_FILE: site.file("tls.crt"),
    BROWSER: site.file("browser"),
    ADDRESS: `127.0.0.3:${await freePort()}`,
    GROUP: "oidc:/team-a",
    ISSUER: "",
    CONSOLE: "",
  };
  const kubectl = `${program("KUBECTL")} --kubeconfig ~/.local/share/allot/kubeconfig`;

  async function startConsole() {
    const command = block("shared-console", "allot console").replace("127.0.0.1:8080", backend);
    site.console = spawn("bash", ["-c", `exec ${command}`], { env, stdio: "pipe" });
    await site.printedUrl(site.console);
  }

  async function newProfile() {
    const context = await browser.newContext({ ignoreHTTPSErrors: true });
    context.setDefaultTimeout(TIMEOUT_MS);
    const isRemote = (/** @type {URL} */ url) => !["localhost", "127.0.0.1"].includes(url.hostname);
    await context.route(isRemote, (route) => route.abort());
    return context;
  }

  /**
   * Opens a view in a new tab, and selects **Sign in**.
   * @param {string} view
   * @param {import("playwright-core").BrowserContext} [profile]
   */
  async function startSignIn(view, profile) {
    const page = await (profile ?? (await newProfile())).newPage();
    await page.goto(env.CONSOLE + view);
    await page.getByRole("link", { name: "Sign in" }).click();
    await page.waitForURL((url) => url.origin === new URL(env.ISSUER).origin);
    return page;
  }

  /**
   * @param {string} user
   * @param {string[]} groups
   */
  async function signIn(user, groups, view = "/") {
    await company.join(user, groups);
    const page = await startSignIn(view);
    await company.authenticate(page, user);
    await sees(page, `${user}@example.com`);
    return page;
  }

  /**
   * Runs a script that calls `allot login` in a user's home directory, and signs in.
   * @param {string} user
   * @param {string} script
   * @param {import("playwright-core").BrowserContext} [profile]
   */
  async function logIn(user, script, profile) {
    await rm(site.file("url"), { force: true });
    await mkdir(site.file(user), { recursive: true });
    const output = runAs(user, `cp ../login.sh .\n${script}`);
    const url = await Promise.race([eventually(() => readFile(site.file("url"), "utf8")), output]);
    const page = await (profile ?? (await newProfile())).newPage();
    await page.goto(url);
    await company.authenticate(page, user);
    return output;
  }

  const runAs = (/** @type {string} */ user, /** @type {string} */ script) =>
    shell(script, { ...env, HOME: site.file(user) });
  const hasGrants = (/** @type {string} */ user, /** @type {number} */ count) =>
    eventually(async () => assert.equal(await company.countGrants(user), count));

  before(async () => {
    ({ issuer: env.ISSUER, console: env.CONSOLE } = await company.start(backend));
    const url = site.file("url");
    await writeFile(env.BROWSER, `#!/bin/sh\nprintf %s "$1" >${url}.new && mv ${url}.new ${url}\n`, { mode: 0o700 });
    await shell(block("authentication", "allot up"), env);
    await shell(block("authentication", "allot create team"), env);
    await startConsole();
  });

  after(async () => {
    await Promise.all([browser.close(), company.stopIssuer()]);
    await shell("allot down", env).finally(() => site.destroy());
  });

  test("a member follows the guide, and a logout revokes the refresh token", async () => {
    const user = "jane-renewable";
    await company.join(user, ["/team-a"]);
    const output = await logIn(user, block("authentication", "sh login.sh"));
    assert.match(output, /Groups: +oidc:\/team-a, system:authenticated\nTeams: +shop/);
    await hasGrants(user, 1);

    // A further login revokes the one that it replaces.
    await logIn(user, "sh login.sh");
    await hasGrants(user, 1);
    assert.doesNotMatch(await runAs(user, "allot get clusters; allot logout"), /warning/);
    await hasGrants(user, 0);
  });

  // login.test.js has the small issuer's device flow. That issuer gives one browser session only one grant.
  if (company.enterDeviceCode) {
    test("a member signs in with a device code", async () => {
      await company.join("remote", ["/team-a"]);
      const output = shell("HOME=~/remote sh -c \"$(cat login.sh) --device-code\" 2>prompt; cat prompt", env);
      const [, url = "", code = ""] = await eventually(async () => {
        const prompt = await readFile(site.file("prompt"), "utf8");
        return /open (\S+) and enter the code (\S+)\n/.exec(prompt) ?? assert.fail(prompt);
      });
      const page = await (await newProfile()).newPage();
      await page.goto(url);
      await company.enterDeviceCode?.(page, "remote", code);
      assert.match(await output, /Commands use the namespace garden-shop/);
    });

    test("a sign-out leaves the same browser's `allot login` valid", async () => {
      const page = await signIn("both", ["/team-a"]);
      await logIn("both", "sh login.sh", page.context());
      await hasGrants("both", 2);
      await page.getByRole("button", { name: "Sign out" }).click();
      await hasGrants("both", 1);
      await page.context().close();
    });
  }

  test("a group matches only with its whole path, and a user without access sees their groups", async () => {
    const binding = "create rolebinding team -n team --clusterrole=edit --group=oidc:/a/team";
    await shell(`${kubectl} create namespace team; ${kubectl} ${binding}`, env);
    await eventually(() => shell(`${kubectl} get clusterrequests -n team --as=a --as-group=oidc:/a/team`, env));
    const member = await signIn("member", ["/a/team"]);
    await member.locator("#scope").getByText(" in team").waitFor();

    const other = await signIn("other", ["/b/team", "/team", "/a/team/interns", "/b/team-a"]);
    const notice = await other.locator("#no-namespace").innerText();
    assert.match(notice, /oidc:other@example\.com.*oidc:\/b\/team /s);
    await other.goto(`${env.CONSOLE}/requests/garden-shop/dev`);
    await sees(other, "You do not have access");
    await Promise.all([member, other].map((page) => page.close()));
  });

  test("a team appears when the user joins it, at the issuer or on the platform", async () => {
    const [byName, byGroup] = [await signIn("newcomer", []), await signIn("short-renewable", [])];
    await Promise.all([byGroup, byName].map((page) => sees(page, "found no namespace")));
    await company.join("short-renewable", ["/a/team"]);
    await shell("allot team add shop --user oidc:newcomer@example.com", env);
    await byGroup.locator("#scope").getByText(" in team").waitFor();
    await byName.locator("#scope").getByText(" in garden-shop").waitFor();
    await Promise.all([byGroup, byName].map((page) => page.close()));
  });

  test("a user with 1,000 groups finds their namespaces and gets a cluster", async () => {
    const user = "busy-renewable";
    const page = await signIn(user, [...MANY_GROUPS, "/a/team", "/team-a"]);
    await page.locator("#scope").getByText("garden-shop, team").waitFor();
    const commands = `sh login.sh; allot create cluster big --write-kubeconfig big; ${program("KUBECTL")}`;
    assert.match(await logIn(user, `${commands} --kubeconfig big get namespaces`), /kube-system/);
    await page.close();
  });

  test("a token that is too large is explained and revoked", async () => {
    const [user, cause] = ["busy-renewable", "the limit is 120 KiB"];
    const grants = await company.countGrants(user);
    await company.join(user, MANY_GROUPS.slice(0, 150).map((group) => `${group}/${"x".repeat(200)}`));
    const page = await startSignIn("/");
    await company.authenticate(page, user);
    await sees(page, cause);
    // The user's earlier login keeps its grant, and the two rejected ones lose theirs.
    assert.match(await logIn(user, "! sh login.sh"), new RegExp(`${cause}.*You are still logged in`, "s"));
    await hasGrants(user, grants);
    await page.close();
  });

  test("two tabs sign in at once, and a sign-out revokes the refresh token", async () => {
    const user = "tabs-renewable";
    await company.join(user, ["/team-a"]);
    const first = await startSignIn("/requests/garden-shop/dev");
    const second = await startSignIn("/teams", first.context());
    await company.authenticate(first, user);
    await first.getByRole("heading", { name: "dev", exact: true }).waitFor();
    await company.authenticate(second, user);
    await second.getByRole("heading", { name: "Teams" }).waitFor();
    await first.reload();
    await first.getByRole("heading", { name: "dev", exact: true }).waitFor();
    await hasGrants(user, 1);

    await first.getByRole("button", { name: "Sign out" }).click();
    await sees(first, "You are signed out");
    await hasGrants(user, 0);
    await first.context().close();
  });

  test("a login returns to its page after a restart, and never to another origin", async () => {
    const view = `/requests/garden-shop/dev?q=${"x".repeat(980)}`;
    const page = await startSignIn(view);
    await kill(site.console);
    await startConsole();
    await company.authenticate(page, "newcomer");
    await page.getByRole("link", { name: "Sign in again" }).click();
    await company.authenticate(page, "newcomer");
    await sees(page, "newcomer@example.com");
    assert.equal(page.url(), env.CONSOLE + view);

    for (const target of ["/\\other.invalid", "@other.invalid"]) {
      await page.goto(`${env.CONSOLE}/auth/login?${new URLSearchParams({ return: target })}`);
      await company.authenticate(page, "newcomer");
      assert.equal(page.url(), `${env.CONSOLE}/`);
    }
    await page.close();
  });

  test("a console that stops revokes its tokens, and a dialog explains the outage in one sentence", async () => {
    const page = await signIn("last-renewable", []);
    await page.getByRole("button", { name: "Add namespace" }).click();
    await page.getByLabel("Namespace to add").fill("team");
    await hasGrants("last-renewable", 1);
    assert(site.console);
    site.console.kill("SIGTERM");
    await once(site.console, "exit");
    await hasGrants("last-renewable", 0);
    await page.keyboard.press("Enter");
    await sees(page, "The console did not respond");
    assert.match(await page.locator("dialog[open] .outcome").innerText(), /^[\w ,]+\.$/);
    await page.close();
    await startConsole();
  });

  test("a page says that the platform cannot verify the sign-in", async () => {
    const page = await signIn("member", []);
    await company.stopIssuer();
    await shell("allot down; allot up --detach", env);
    await sees(page, "Your sign-in cannot be verified");
    for (const view of ["/", "/overview", "/teams", "/requests/new", "/requests/team/dev", "/search?q=a"]) {
      await page.goto(env.CONSOLE + view);
      await sees(page, "Your sign-in cannot be verified");
      assert.doesNotMatch(await page.locator("body").innerText(), /kubeconfig|Live/);
    }
    assert.doesNotMatch(site.log, /eyJ/);
  });
}
