// Starts `allot up`, consoles and Chromium on loopback. `cargo xtask console` sets ALLOT, KUBECTL and CHROMIUM.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { chromium } from "playwright-core";

/** @typedef {import("node:child_process").ChildProcess} ChildProcess */
/** @typedef {import("playwright-core").Browser} Browser */

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** The timeout for every wait. */
export const TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 50;

/** @param {string} name */
export function program(name) {
  const value = process.env[name];
  if (!value) throw new Error(`${name} is not set; run these tests with \`cargo xtask console\``);
  return value;
}

/**
 * Repeats `check` until it does not throw, and returns its result.
 * @template T
 * @param {() => Promise<T>} check
 */
export async function eventually(check) {
  const deadline = Date.now() + TIMEOUT_MS;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
      await delay(POLL_INTERVAL_MS);
    }
  }
}

/** @param {ChildProcess | undefined} child */
export async function kill(child) {
  if (child?.kill("SIGKILL")) await once(child, "exit");
}

/** Returns a port that is free on loopback. */
export async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  await once(server.close(), "close");
  return port;
}

export function launchBrowser() {
  const args = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic"];
  return chromium.launch({ executablePath: program("CHROMIUM"), args: [...args, "--disable-gpu", "--no-first-run"] });
}

/**
 * Opens a URL in a new profile. `errors` collects script errors, policy violations and requests to other origins.
 * @param {Browser} browser
 * @param {string} url
 */
export async function openPage(browser, url) {
  const context = await browser.newContext({ baseURL: new URL(url).origin, viewport: { width: 1280, height: 900 } });
  context.setDefaultTimeout(TIMEOUT_MS);
  const page = await context.newPage();
  /** @type {string[]} */
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  page.on("console", (message) => {
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource"))
      errors.push(message.text());
  });
  page.on("request", (request) => {
    if (new URL(request.url()).origin !== new URL(url).origin) errors.push(`request to ${request.url()}`);
  });
  await page.goto(url);
  return { page, errors };
}

/** A platform in a temporary directory, and the consoles that use it. */
export class Platform {
  /** @type {ChildProcess | undefined} */
  server;
  /** @type {ChildProcess[]} */
  consoles = [];

  /** @param {string} dir */
  constructor(dir) {
    this.dir = dir;
    this.kubeconfig = path.join(dir, "admin.kubeconfig");
    this.env = { PATH: process.env.PATH, HOME: dir };
  }

  static async create() {
    return new Platform(await mkdtemp(path.join(tmpdir(), "allot-console-")));
  }

  /**
   * Starts the server. After a restart, it has the same address.
   * @param {string[]} settings
   */
  async start(settings = []) {
    const pidFile = path.join(this.dir, "pid");
    await rm(pidFile, { force: true });
    const flags = ["--data-dir", path.join(this.dir, "data"), "--kubeconfig", this.kubeconfig, "--pid-file", pidFile];
    const server = spawn(program("ALLOT"), ["up", "--listen", "127.0.0.1:0", ...flags, ...settings], { env: this.env });
    this.server = server;
    let log = "";
    server.stderr.on("data", (data) => (log += data));
    await eventually(async () => {
      if (!existsSync(pidFile)) throw new Error(`allot up is not ready: ${log}`);
    });
  }

  /** Starts a console, and returns its process and the URL that it prints. */
  async startConsole(kubeconfig = this.kubeconfig, listen = "127.0.0.1:0") {
    const flags = ["console", "--kubeconfig", kubeconfig, "--listen", listen];
    const child = spawn(program("ALLOT"), flags, { env: this.env });
    this.consoles.push(child);
    let log = "";
    child.stderr.on("data", (data) => (log += data));
    for await (const url of createInterface(child.stdout)) return { child, url };
    throw new Error(`allot console printed no URL: ${log}`);
  }

  /**
   * Runs kubectl or allot with the administrator's kubeconfig, unless `args` select another, and returns stdout.
   * @param {"KUBECTL" | "ALLOT"} name
   * @param {string[]} args
   * @returns {Promise<string>}
   */
  run(name, args, input = "") {
    const options = { cwd: ROOT, env: { ...this.env, KUBECONFIG: this.kubeconfig } };
    return new Promise((resolve, reject) => {
      const child = execFile(program(name), args, options, (error, stdout) =>
        error ? reject(error) : resolve(stdout),
      );
      // The program may exit without reading its input.
      child.stdin?.on("error", () => {}).end(input);
    });
  }

  /** @param {string[]} args */
  kubectl(...args) {
    return this.run("KUBECTL", args);
  }

  /**
   * Creates or updates an object of the requests API.
   * @param {string} kind
   * @param {string} key `NAMESPACE/NAME`, or the name of a cluster-scoped object
   * @param {object} spec
   */
  apply(kind, key, spec) {
    const [name, namespace] = key.split("/").reverse();
    const apiVersion = `cluster.openmcp.cloud/${kind === "AccessRequest" ? "v1" : "v1alpha1"}`;
    return this.run(
      "KUBECTL",
      ["apply", "-f", "-"],
      JSON.stringify({ apiVersion, kind, metadata: { name, namespace }, spec }),
    );
  }

  /**
   * Creates a namespace and a ServiceAccount that can edit only it, and returns the account's kubeconfig.
   * @param {string} namespace
   */
  async createTenant(namespace) {
    await this.kubectl("create", "namespace", namespace);
    await this.kubectl("create", "serviceaccount", "dev", "-n", namespace);
    await this.kubectl(
      "create",
      "rolebinding",
      "dev",
      "-n",
      namespace,
      "--clusterrole=edit",
      `--serviceaccount=${namespace}:dev`,
    );
    const config = JSON.parse(await this.kubectl("config", "view", "--raw", "--minify", "-o", "json"));
    config.users[0].user = { token: (await this.kubectl("create", "token", "dev", "-n", namespace)).trim() };
    config.contexts[0].context.namespace = namespace;
    const file = path.join(this.dir, `${namespace}.kubeconfig`);
    await writeFile(file, JSON.stringify(config));
    await eventually(() => this.kubectl("--kubeconfig", file, "get", "clusterrequests"));
    return file;
  }

  async destroy() {
    await Promise.all([this.server, ...this.consoles].map(kill));
    await rm(this.dir, { recursive: true, force: true });
  }
}
