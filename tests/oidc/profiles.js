// Makes the test issuer behave like a real one, where that differs from the standard.

/** @typedef {Parameters<import("oidc-provider").default["use"]>[0]} Middleware */

/**
 * @typedef {object} Profile
 * @property {string} [secret] The secret of the client `allot`.
 * @property {string[]} scopes The only scopes that the issuer knows.
 * @property {Record<string, string | undefined>} [metadata] Fields that the discovery document gains or lacks.
 * @property {(query: URLSearchParams) => string | undefined} [refusal] The error with which a login in the browser ends.
 * @property {Record<string, string>} [errors] Replaces errors of the token endpoint.
 */

/** @type {Record<string, Profile>} */
export const profiles = {
  google: {
    secret: "desktop-secret",
    scopes: ["openid", "email", "profile"],
    // Google would sign the user in, but give no refresh token.
    refusal: (query) => (query.get("access_type") === "offline" && query.has("prompt") ? undefined : "access_denied"),
    errors: { invalid_client: "invalid_request" },
  },
  entra: {
    scopes: ["openid", "profile", "email", "offline_access"],
    metadata: { cloud_instance_name: "microsoftonline.com", revocation_endpoint: undefined },
    // In this tenant, only an administrator can consent.
    refusal: (query) => (query.get("prompt") === "consent" ? "consent_required" : undefined),
  },
  dex: {
    scopes: ["openid", "email", "groups", "profile", "offline_access"],
    errors: { invalid_grant: "invalid_request" },
  },
};

/**
 * @param {Profile} profile
 * @returns {Middleware}
 */
export function behaveLike({ scopes, metadata, refusal, errors }) {
  return async (context, next) => {
    if (context.path === "/auth") {
      const query = new URLSearchParams(context.querystring);
      const isKnown = (query.get("scope") ?? "").split(" ").every((scope) => scopes.includes(scope));
      const error = isKnown ? refusal?.(query) : "invalid_scope";
      if (error) {
        const response = new URLSearchParams({ error, state: query.get("state") ?? "" });
        context.redirect(`${query.get("redirect_uri") ?? ""}?${response.toString()}`);
        return;
      }
    }
    await next();
    const body = /** @type {Record<string, unknown>} */ (context.body);
    if (context.path === "/.well-known/openid-configuration") {
      context.body = { ...body, ...metadata, scopes_supported: scopes };
    }
    const replacement = context.path === "/token" && typeof body.error === "string" && errors?.[body.error];
    if (replacement) {
      context.status = 400;
      context.body = { error: replacement };
    }
  };
}
