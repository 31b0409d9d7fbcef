// An OpenID Connect issuer on a loopback port. Prints its URL, and exits when stdin closes.
// Usage: node issuer.js CERTIFICATE KEY
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import process from "node:process";

import Provider from "oidc-provider";

const [cert, key] = process.argv.slice(2).map((path) => readFileSync(path));
const server = createServer({ cert, key }).listen(0, "127.0.0.1");
await once(server, "listening");
const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
const url = `https://127.0.0.1:${port}`;

const provider = new Provider(url, {
  jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
  clients: [{ client_id: "allot", token_endpoint_auth_method: "none", redirect_uris: ["http://localhost:8000"] }],
  claims: { email: ["email", "email_verified"], groups: ["groups"] },
  // Put the claims in the ID token, as Dex does, and not only in the UserInfo response.
  conformIdTokenClaims: false,
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, email: `${sub}@example.com`, email_verified: sub !== "unverified", groups: ["team-a"] }),
  }),
});
server.on("request", provider.callback());
process.stdin.on("end", () => process.exit()).resume();
process.stdout.write(`${url}\n`);
