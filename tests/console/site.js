// Starts a shared console as an organization runs it: with a platform, an OIDC issuer and a TLS proxy, all on loopback.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFile, writeFile } from "node:fs/promises";
import { request } from "node:http";
import { createServer } from "node:https";
import path from "node:path";
import { createInterface } from "node:readline";
import { pipeline } from "node:stream";

import { kill, program, ROOT } from "./harness.js";

/** @typedef {import("node:child_process").ChildProcessWithoutNullStreams} Child */

export class Site {
  /** The URL of the proxy. */
  url = "";
  /** The URL of the console behind it. */
  backend = "";
  /** The error output of the issuer and the console. */
  log = "";
  proxy = createServer();
  /** @type {string[]} */
  consoleFlags = [];
  /** @type {Child | undefined} */
  issuer;
  /** @type {Child | undefined} */
  console;

  /** @param {import("./harness.js").Platform} platform */
  constructor(platform) {
    this.platform = platform;
  }

  /** @param {string} name */
  file(name) {
    return path.join(this.platform.dir, name);
  }

  /** Starts the proxy and the issuer, and returns the issuer's URL. */
  async startIssuer() {
    await this.startProxy();
    const script = path.join(ROOT, "tests/oidc/issuer.js");
    this.issuer = spawn(process.execPath, [script, this.file("tls.crt"), this.file("tls.key"), this.url]);
    return this.printedUrl(this.issuer);
  }

  /**
   * Starts the proxy, the issuer and a platform that trusts this client. Returns the flags that name the issuer.
   * @param {string} client
   */
  async startPlatform(client) {
    const trust = [
      `--oidc-issuer-url=${await this.startIssuer()}`,
      `--oidc-ca-file=${this.file("tls.crt")}`,
      `--oidc-client-id=${client}`,
    ];
    const claims = ["--oidc-username-claim=email", "--oidc-groups-claim=groups", "--oidc-groups-prefix=oidc:"];
    await this.platform.start([...trust, ...claims]);
    return trust;
  }

  async start() {
    const trust = await this.startPlatform("console");
    await writeFile(this.file("client-secret"), "console-secret\n");
    this.consoleFlags = [
      ...trust,
      `--url=${this.url}`,
      `--server=${await this.platform.kubectl("config", "view", "-o", "jsonpath={.clusters[0].cluster.server}")}`,
      `--certificate-authority=${this.file("data/pki/ca.crt")}`,
      `--oidc-client-secret-file=${this.file("client-secret")}`,
      "--oidc-scopes=email,groups",
    ];
    await this.restartConsole();
  }

  /** @param {string[]} flags */
  async restartConsole(...flags) {
    await kill(this.console);
    this.console = spawn(program("ALLOT"), ["console", ...this.consoleFlags, ...flags], { env: {} });
    this.backend = await this.printedUrl(this.console);
  }

  writeCertificate() {
    const command =
      "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout tls.key -out tls.crt " +
      "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE";
    execFileSync("openssl", command.split(" "), { cwd: this.platform.dir, stdio: "pipe" });
  }

  /** Starts a proxy that has the header limit and an error page like those of nginx, and hides referrers. */
  async startProxy() {
    this.writeCertificate();
    const [cert, key] = [await readFile(this.file("tls.crt")), await readFile(this.file("tls.key"))];
    this.proxy.setSecureContext({ cert, key });
    this.proxy.on("request", (incoming, outgoing) => {
      const { url = "", method, headers } = incoming;
      const options = { method, headers, agent: false, maxHeaderSize: 4096 };
      const forwarded = request(this.backend + url, options, (response) => {
        // The browser can leave before the response starts, and a pipeline into a closed stream throws.
        if (outgoing.destroyed || outgoing.closed) {
          response.destroy();
          return;
        }
        response.headers["referrer-policy"] = "no-referrer";
        pipeline(response, outgoing.writeHead(response.statusCode ?? 502, response.headers), () => {});
      });
      incoming.pipe(forwarded).on("error", () => {
        if (outgoing.headersSent) outgoing.destroy();
        else outgoing.writeHead(502, { "content-type": "text/html" }).end("<html><h1>502 Bad Gateway</h1></html>");
      });
    });
    await once(this.proxy.listen(0, "127.0.0.1"), "listening");
    // The issuer is at 127.0.0.1, which is another site for the browser's cookies.
    this.url = `https://localhost:${/** @type {import("node:net").AddressInfo} */ (this.proxy.address()).port}`;
  }

  /** @param {Child} child */
  async printedUrl(child) {
    child.stderr.on("data", (data) => (this.log += data));
    for await (const line of createInterface(child.stdout)) if (line.startsWith("http")) return line;
    throw new Error(`${child.spawnfile} printed no URL: ${this.log}`);
  }

  /** @param {string} user */
  disableAccount(user) {
    this.issuer?.stdin.write(`${user}\n`);
  }

  async destroy() {
    this.proxy.close().closeAllConnections();
    await Promise.all([this.issuer, this.console].map(kill));
    await this.platform.destroy();
  }
}
