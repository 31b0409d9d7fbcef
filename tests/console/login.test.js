// Tests `allot login` in Chromium, against a real OIDC issuer.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";

import { launchBrowser, Platform, program, TIMEOUT_MS } from "./harness.js";
import { Site } from "./site.js";

const platform = await Platform.create();
const site = new Site(platform);
const browser = await launchBrowser();
/** @type {string[]} */
let login = [];

before(async () => {
  await site.startPlatform("allot");
  await platform.run("ALLOT", ["create", "team", "shop"]);
  login = (await platform.run("ALLOT", ["team", "add", "shop", "--group", "oidc:team-a"])).trim().split(" ").slice(1);
});

after(() => Promise.all([browser.close(), site.destroy()]));

/**
 * Starts `allot login`, and opens the address that it prints. `result` waits for its exit code and its last output.
 * @param {string} user
 * @param {string[]} flags
 */
async function startLogin(user, ...flags) {
  const child = spawn(program("ALLOT"), [...login, ...flags], { env: { HOME: site.file(user), BROWSER: "/bin/true" } });
  platform.consoles.push(child);
  const closed = once(child, "close");
  let output = "";
  const lines = createInterface(child.stderr).on("line", (line) => (output += `${line}\n`));
  while (!output.includes("https://")) await once(lines, "line", { signal: AbortSignal.timeout(TIMEOUT_MS) });
  const context = await browser.newContext({ ignoreHTTPSErrors: true });
  // The issuer's pages refer to a web font.
  const isRemote = (/** @type {URL} */ url) => !["localhost", "127.0.0.1"].includes(url.hostname);
  await context.route(isRemote, (route) => route.abort());
  const page = await context.newPage();
  await page.goto(/https:\S+/.exec(output)?.[0] ?? "");
  return { page, code: /code (\S+)/.exec(output)?.[1] ?? "", result: async () => `${(await closed)[0]} ${output}` };
}

/**
 * @param {import("playwright-core").Page} page
 * @param {string} user
 */
async function signIn(page, user) {
  await page.fill("[name=login]", user);
  await page.fill("[name=password]", "any");
  await page.click("[type=submit]");
  await page.getByRole("button", { name: "Continue" }).click();
}

test("a member signs in with a browser", async () => {
  const { page, result } = await startLogin("jane");
  await signIn(page, "jane");
  await page.getByText("return to the terminal").waitFor();
  assert.match(await result(), /^0 .*as jane@example\.com\. Commands use the namespace garden-shop/s);
});

test("a member signs in with a device code", async () => {
  const { page, code, result } = await startLogin("omar", "--device-code");
  await page.fill("[name=user_code]", code);
  await page.getByRole("button", { name: "Continue" }).click();
  await page.getByText("Confirm Device").waitFor();
  await page.getByRole("button", { name: "Continue" }).click();
  await signIn(page, "omar");
  assert.match(await result(), /^0 .*as omar@example\.com/s);
});

test("a cancelled login and an account that the platform rejects are explained", async () => {
  const cancelled = await startLogin("stranger");
  await cancelled.page.getByRole("link", { name: "Cancel" }).click();
  assert.match(await cancelled.result(), /^1 .*the issuer refused the login/s);
  const rejected = await startLogin("stranger");
  await signIn(rejected.page, "unverified");
  assert.match(await rejected.result(), /^1 .*email not verified/s);
});
