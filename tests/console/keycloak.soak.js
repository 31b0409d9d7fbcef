// Runs the tests of company sign-in with a new Keycloak realm, behind nginx with its default buffers.
// `cargo xtask keycloak` sets KEYCLOAK_DIR and NGINX_PROGRAM.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { stat, writeFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { after } from "node:test";

import { block, shell } from "./guide.js";
import { eventually, freePort, kill, Platform, program } from "./harness.js";
import { testSignIn } from "./sign-in.js";
import { Site } from "./site.js";

/** The time after which a form that has disappeared is looked for again. */
const FORM_TIMEOUT_MS = 5000;

const site = new Site(await Platform.create());
const password = randomUUID();
const [httpPort, issuerPort, consolePort] = [await freePort(), await freePort(), await freePort()];
const [direct, proxied] = [`http://127.0.0.1:${httpPort}`, `https://127.0.0.1:${issuerPort}`];
const env = {
  HOME: site.platform.dir,
  PATH: `${program("KEYCLOAK_DIR")}/bin:${process.env.PATH}`,
  // Java ignores HOME.
  KC_OPTS: `-Duser.home=${site.platform.dir}`,
  KC_BOOTSTRAP_ADMIN_USERNAME: "admin",
  KC_BOOTSTRAP_ADMIN_PASSWORD: password,
  KC_CLI_PASSWORD: password,
  KEYCLOAK: direct,
  CONSOLE: `https://localhost:${consolePort}`,
};
/** @type {import("node:child_process").ChildProcess | undefined} */
let nginx;
/** The IDs of the groups, by path. @type {Map<string, string>} */
const groupIds = new Map();

async function startKeycloak() {
  const flags = `--db=dev-mem --http-host=127.0.0.1 --http-port=${httpPort} --proxy-headers=xforwarded`;
  site.issuer = spawn("kc.sh", ["start-dev", ...flags.split(" "), `--hostname=${proxied}`], { env });
  site.issuer.stderr.pipe(process.stderr);
  let log = "";
  for await (const line of createInterface(site.issuer.stdout)) {
    log += `${line}\n`;
    if (line.includes("Listening on")) break;
  }
  assert.match(log, /Listening on/);
  site.issuer.stdout.resume();
  await eventually(adminToken);
}

/** @param {string} backend */
async function startNginx(backend) {
  const server = (/** @type {number} */ port, /** @type {string} */ target, /** @type {string} */ extra) =>
    block("shared-console", "proxy_pass")
      .replace("listen 443", `listen 127.0.0.1:${port}`)
      .replaceAll("/etc/nginx/console", site.file("tls"))
      .replace("http://127.0.0.1:8080;", `${target}; ${extra}`);
  const servers = [
    server(consolePort, `http://${backend}`, "add_header Referrer-Policy no-referrer always;"),
    server(issuerPort, direct, "proxy_set_header Host $http_host; proxy_set_header X-Forwarded-Proto https;"),
  ];
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`);
  const http = `http { access_log off; ${[...paths, ...servers].join("\n")} }`;
  await writeFile(site.file("nginx.conf"), `daemon off; master_process off; pid nginx.pid; events {} ${http}`);
  nginx = spawn(program("NGINX_PROGRAM"), ["-p", env.HOME, "-c", "nginx.conf", "-e", "stderr"], { stdio: "inherit" });
  await once(nginx, "spawn");
}

async function adminToken() {
  const body = new URLSearchParams({ grant_type: "password", client_id: "admin-cli", username: "admin", password });
  const response = await fetch(`${direct}/realms/master/protocol/openid-connect/token`, { method: "POST", body });
  assert(response.ok);
  return (await response.json()).access_token;
}

let token = { text: "", renewAfter: 0 };

/**
 * Calls the realm's admin API. Returns the response's JSON, or else the ID of the new object.
 * @param {string} method
 * @param {string} path
 * @param {object} [body]
 */
async function admin(method, path, body) {
  if (Date.now() > token.renewAfter) token = { text: await adminToken(), renewAfter: Date.now() + 30_000 };
  const headers = { authorization: `Bearer ${token.text}`, "content-type": "application/json" };
  const url = `${direct}/admin/realms/company${path}`;
  const response = await fetch(url, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  assert(response.ok, `${method} ${path}: ${text}`);
  return text ? JSON.parse(text) : response.headers.get("location")?.split("/").pop();
}

/** @param {string} user */
async function findUser(user) {
  return (await admin("GET", `/users?exact=true&username=${user}`))[0]?.id;
}

/**
 * Creates a group and its parents unless they exist, and returns its ID.
 * @param {string} path
 * @returns {Promise<string>}
 */
async function ensureGroup(path) {
  const [parent, name] = [path.slice(0, path.lastIndexOf("/")), path.split("/").pop()];
  if (!groupIds.has(path)) {
    const created = await admin("POST", parent ? `/groups/${await ensureGroup(parent)}/children` : "/groups", { name });
    groupIds.set(path, created.id ?? created);
  }
  return groupIds.get(path) ?? "";
}

await testSignIn(site, {
  async start(backend) {
    site.writeCertificate();
    await Promise.all([startKeycloak(), startNginx(backend)]);
    await shell(`umask 022\n${block("authentication", "kcadm.sh")}\n${block("shared-console", "kcadm.sh")}`, env);
    assert.equal((await stat(site.file(".keycloak/kcadm.config"))).mode & 0o077, 0);
    return { issuer: `${proxied}/realms/company`, console: env.CONSOLE };
  },
  async join(username, groups) {
    await admin("PUT", "", { accessTokenLifespan: username.startsWith("short") ? 20 : 300 });
    const profile = { username, email: `${username}@example.com`, firstName: "A", lastName: "B" };
    const account = { enabled: true, emailVerified: true, credentials: [{ type: "password", value: password }] };
    const id = (await findUser(username)) ?? (await admin("POST", "/users", { ...profile, ...account }));
    for (const group of groups) await admin("PUT", `/users/${id}/groups/${await ensureGroup(group)}`);
  },
  async authenticate(page, user) {
    const isDone = async () => !page.url().startsWith(proxied) || (await page.locator("[name=accept]").count()) > 0;
    // When another tab has signed in, Keycloak reloads the form by itself, or asks again.
    await eventually(async () => {
      if (await isDone()) return;
      await page.fill("#password", password, { timeout: FORM_TIMEOUT_MS });
      await page.fill("#username", user, { timeout: FORM_TIMEOUT_MS });
      await Promise.all([page.waitForEvent("load"), page.click("#kc-login", { noWaitAfter: true })]);
      assert(await isDone(), "Keycloak still shows its form");
    });
  },
  async enterDeviceCode(page, user, code) {
    await page.fill("[name=device_user_code]", code);
    await page.click("[type=submit]");
    await page.locator("#password").waitFor();
    await this.authenticate(page, user);
    await page.click("[name=accept]");
  },
  async countGrants(user) {
    const [{ id }] = await admin("GET", "/clients?clientId=allot");
    return (await admin("GET", `/users/${await findUser(user)}/offline-sessions/${id}`)).length;
  },
  async stopIssuer() {
    // Java can be a child of kc.sh, which passes on only this signal.
    if (site.issuer?.kill("SIGTERM")) await once(site.issuer, "exit");
  },
});

after(() => kill(nginx));
