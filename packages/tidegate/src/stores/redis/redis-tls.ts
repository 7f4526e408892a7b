// The certificates of TLS connections to Redis.

import { X509Certificate } from "node:crypto";
import { type ConnectionOptions, createSecureContext } from "node:tls";
import { invalidOption } from "../../errors.ts";
import { optionError, validateOptions } from "../../options/options.ts";
import type { RedisAddress } from "../../options/redis-url.ts";

/** Certificates for a `rediss://` address; texts in PEM. */
export interface RedisTls {
  /** The authorities that may sign the certificate of Redis; default: those of Node. */
  readonly ca?: string;
  /** The certificate of this client, if Redis demands one. */
  readonly cert?: string;
  /** The private key of `cert`. */
  readonly key?: string;
  /** The name in the certificate of Redis; default: the host of the address. */
  readonly name?: string;
}

/**
 * Returns the options of TLS connections.
 * @throws TidegateError INVALID_OPTION naming the option, also for a certificate that cannot be read.
 */
export function readTls(tls: RedisTls | undefined, address: RedisAddress): ConnectionOptions {
  if (tls === undefined) return {};
  validateOptions("tls", tls, ["ca", "cert", "key", "name"]);
  if (!address.tls) {
    throw invalidOption(
      "tls",
      "tls must be left out unless the url starts with rediss://, got a url without TLS",
    );
  }
  const { ca, cert, key, name } = tls;
  if ((cert === undefined) !== (key === undefined)) {
    throw invalidOption(
      "tls",
      `tls must have cert and key, or neither, got only ${key ? "key" : "cert"}`,
    );
  }
  if (name !== undefined && (typeof name !== "string" || name === "")) {
    throw optionError("tls.name", "the host name in the certificate of Redis", name);
  }
  try {
    // createSecureContext() ignores an authority that is no certificate.
    if (ca !== undefined) new X509Certificate(ca);
    const secureContext = createSecureContext({ ca, cert, key, allowPartialTrustChain: true });
    return name === undefined ? { secureContext } : { secureContext, servername: name };
  } catch (cause) {
    const expected =
      'certificates and keys as texts in PEM, such as readFileSync("ca.pem", "utf8")';
    throw invalidOption("tls", `tls must have ${expected} (${(cause as Error).message})`, cause);
  }
}
