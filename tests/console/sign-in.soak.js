// Runs the tests of company sign-in with the small issuer.

import { request } from "playwright-core";

import { kill, Platform } from "./harness.js";
import { testSignIn } from "./sign-in.js";
import { Site } from "./site.js";

const site = new Site(await Platform.create());
const api = await request.newContext({ ignoreHTTPSErrors: true });
let issuer = "";

await testSignIn(site, {
  async start(backend) {
    site.backend = `http://${backend}`;
    issuer = await site.startIssuer();
    return { issuer, console: site.url };
  },
  async join(user, groups) {
    await api.post(`${issuer}/accounts/${user}`, { data: groups, failOnStatusCode: true });
  },
  async authenticate(page, user) {
    // The issuer skips the pages that this browser has completed before.
    while (page.url().startsWith(issuer)) {
      const url = page.url();
      if (await page.locator("[name=login]").count()) {
        await page.fill("[name=login]", user);
        await page.fill("[name=password]", "any");
      }
      await page.click("[type=submit]");
      await page.waitForURL((next) => next.href !== url);
    }
  },
  countGrants: async (user) => (await api.get(`${issuer}/accounts/${user}`)).json(),
  stopIssuer: () => kill(site.issuer),
});
