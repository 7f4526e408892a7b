// Finds the parameters about TLS in the URL of a database. Each driver has its own spelling, and most ignore those of
// the others. A URL that was written for another driver would then connect in plain text.

import type { TidegateError } from "../errors.ts";
import { invalid } from "./problem.ts";

export type UrlParameter = readonly [name: string, value: string];

const ABOUT_TLS = /ssl|tls|encrypt|certificate|channel.?binding/i;
const OFF = /^(0|false|no|off|none|disabled?)$/i;

/** Also returns those that turn TLS off. */
export function findTlsParameters(url: string): UrlParameter[] {
  const query = /\?([^#]*)/.exec(url)?.[1];
  return [...new URLSearchParams(query)].filter(([name]) => ABOUT_TLS.test(name));
}

export function asksForTls([, value]: UrlParameter): boolean {
  return !OFF.test(value);
}

/** The message leaves out the value, which may be a key or its password. */
export function tlsParameterError([name]: UrlParameter, remedy: string): TidegateError {
  const shown = /^[\w.-]{1,40}$/.test(name) ? `the parameter ${name}` : "a parameter";
  const wrong = `asks for TLS with ${shown}, which the driver would not follow`;
  return invalid({ path: ["url"], wrong, remedy });
}

/**
 * Since PostgreSQL 16, `sslrootcert=system` means: verify the certificate and its name with the usual authorities. The
 * package pg would open a file "system". Returns the URL in a spelling that it follows.
 */
export function translateSystemRoots(url: string): string {
  return url.replace(/(?<=\?)[^#]*/, (query) => {
    const parameters = query.split("&");
    if (!parameters.includes("sslrootcert=system")) return query;

    const others = parameters.filter((parameter) => !/^ssl(mode|rootcert)=/.test(parameter));
    return [...others, "sslmode=verify-full"].join("&");
  });
}

/** @throws TidegateError INVALID_OPTION if the package pg would give a URL less protection than it asks for. */
export function validatePostgresTls(url: string): void {
  const parameters = findTlsParameters(url);
  const { ssl, sslmode } = Object.fromEntries(parameters);
  // Unless it imitates libpq, pg verifies the certificate and its name in each of these modes.
  const verifyingModes = /[?&]uselibpqcompat=true/.test(url)
    ? ["verify-full"]
    : ["prefer", "require", "verify-ca", "verify-full"];
  const isVerified =
    sslmode === undefined ? ssl === "true" || ssl === "1" : verifyingModes.includes(sslmode);
  if (isVerified) return;

  const isEncrypted = sslmode === undefined ? ssl === "no-verify" : sslmode !== "disable";
  const isFollowed = ([name, value]: UrlParameter) => {
    if (/^ssl(mode|cert|key|rootcert|negotiation)$/.test(name)) return true;
    // Unless it verifies the certificate, nothing else shows pg that it has reached the right server.
    if (name === "channel_binding" && value === "require") return false;
    const needsOnlyEncryption =
      /^(ssl|channel_binding)$/.test(name) || value === "accept_invalid_certs";
    return isEncrypted && needsOnlyEncryption;
  };
  const ignored = parameters.filter(asksForTls).find((parameter) => !isFollowed(parameter));
  if (ignored) throw tlsParameterError(ignored, "write sslmode=verify-full");
}
