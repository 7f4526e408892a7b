// The client's IP address as a key. Proxy settings that make addresses useless as keys are reported.

import { addressKey, DEFAULT_IPV6_PREFIX, validateIpv6Prefix } from "../../options/client-ip.ts";
import { optionError, validateOptions } from "../../options/options.ts";
import { invalid, show } from "../../options/problem.ts";
import {
  forwardedAddress,
  isProxy,
  lacksClient,
  type TrustedProxies,
  validateTrustProxy,
} from "../../options/trusted-proxies.ts";
import { emitWarning } from "../../runtime/warnings.ts";
import { reportOnce } from "./misuse.ts";
import { visitOf } from "./visit.ts";

/** A client as its framework reports it. */
export interface Client {
  readonly address: unknown;
  /** Whether the application accepts X-Forwarded-For from everybody. */
  readonly trustsAll: boolean;
  /** Whether the request has X-Forwarded-For and the application ignores it. */
  readonly ignoresProxy: boolean;
  /** Whether the address is that of a trusted proxy. Called only for a denial. */
  isProxy(): boolean;
  /** An example of the framework's setting for proxies, for messages. */
  readonly example: string;
}

const DEFAULTS = { ipv6Prefix: DEFAULT_IPV6_PREFIX, warn: emitWarning };

/**
 * Returns the key for a client, by the settings of the middleware that handles `request`.
 * @throws TidegateError INVALID_REQUEST, field "key", if the address is no IP address.
 */
export function clientKey(request: object, client: Client): string {
  const visit = visitOf(request);
  const { ipv6Prefix, warn } = visit?.settings ?? DEFAULTS;
  const { address, example } = client;
  if (client.trustsAll) {
    const message =
      "The application trusts X-Forwarded-For from everybody, so clients can choose their own IP address and bypass " +
      `every limit. Trust only your own proxies, as in ${example}.`;
    reportOnce(warn, "TIDEGATE_TRUST_PROXY_TRUE", message);
  } else if (client.ignoresProxy) {
    const message =
      "A request has an X-Forwarded-For header, but did not come from a trusted proxy. If this application is " +
      `behind a proxy, all clients share one limit until you trust it, as in ${example}. Otherwise the header is ` +
      "forged and was ignored.";
    reportOnce(warn, "TIDEGATE_FORWARDED_FOR_IGNORED", message);
  }
  const key = typeof address === "string" ? addressKey(address, ipv6Prefix) : undefined;
  if (key && visit && !client.trustsAll) visit.client = { key, isProxy: client.isProxy };
  if (key !== undefined) return key;
  const wrong = "must come from an IPv4 or IPv6 address";
  const remedy =
    `behind a proxy, trust it, as in ${example}; ` +
    "without an IP address, as in a test that opens no connection, pass a key function to the middleware";
  throw invalid({ path: ["key"], wrong, got: show(address), remedy }, "INVALID_REQUEST");
}

/** Returns the key for a client without a middleware, from the headers of its request alone. */
export function headersKey(
  headers: Pick<Headers, "get">,
  options: { readonly trustProxy?: TrustedProxies; readonly ipv6Prefix?: number } = {},
): string {
  const remedy = "behind one proxy, write clientIp(await headers(), { trustProxy: 1 })";
  if (typeof headers?.get !== "function")
    throw optionError("source", "a Request or its headers", headers, remedy);
  validateOptions("clientIp", options, ["trustProxy", "ipv6Prefix"]);
  const { trustProxy, ipv6Prefix = DEFAULT_IPV6_PREFIX } = options;
  if (!trustProxy)
    throw optionError(
      "trustProxy",
      "the number or the IP ranges of the proxies in front of your application",
      trustProxy,
      remedy,
    );
  const proxies = validateTrustProxy(trustProxy);
  const address = forwardedAddress(headers.get("x-forwarded-for") ?? "", proxies);
  const key = addressKey(address, validateIpv6Prefix("ipv6Prefix", ipv6Prefix));
  if (key !== undefined) return key;
  const wrong = "must come from an IP address in X-Forwarded-For";
  throw invalid(
    { path: ["key"], wrong, got: show(address), remedy: "make your proxy set that header" },
    "INVALID_REQUEST",
  );
}

/**
 * Like `clientKey`, by the option `trustProxy`.
 * @param hidesPeer whether the runtime never reveals the peer, which is then taken for a proxy. A missing `peer` is
 * not enough, because a client can cause that by closing its connection.
 */
export function forwardedKey(
  request: object,
  peer: unknown,
  forwardedFor: unknown,
  hidesPeer = false,
): string {
  const proxies = visitOf(request)?.settings.trustProxy ?? 0;
  const isTrusted =
    typeof proxies === "number" ? proxies > 0 : hidesPeer || isProxy(String(peer), proxies);
  return clientKey(request, {
    address: isTrusted && forwardedFor ? forwardedAddress(String(forwardedFor), proxies) : peer,
    trustsAll: typeof proxies !== "number" && proxies.some((range) => range.endsWith("/0")),
    ignoresProxy: !isTrusted && Boolean(forwardedFor),
    isProxy: () => isTrusted && lacksClient(String(forwardedFor ?? ""), proxies),
    example: typeof proxies === "number" ? "trustProxy: 1" : 'trustProxy: ["10.0.0.0/8"]',
  });
}
