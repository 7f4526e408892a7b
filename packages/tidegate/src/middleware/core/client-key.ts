// Derives the default key of a request from the client's IP address. Behind a proxy, that address comes from
// X-Forwarded-For, which clients can forge. So we warn about proxy settings that trust too much or too little.

import { addressKey, DEFAULT_IPV6_PREFIX } from "../../options/client-ip.ts";
import { invalid, show } from "../../options/problem.ts";
import { forwardedAddress, isProxy, lacksClient } from "../../options/trusted-proxies.ts";
import { reportOnce, type Warn } from "../../runtime/misuse.ts";
import { emitWarning } from "../../runtime/warnings.ts";
import { visitOf } from "./visit.ts";

/** A client as its framework reports it. */
interface Client {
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

const DEFAULT_SETTINGS = { ipv6Prefix: DEFAULT_IPV6_PREFIX, warn: emitWarning };

/**
 * Returns the key for a client whose address the framework has found. It follows the settings of the middleware that
 * handles `request`, and notes the key in the request's "visit", the state that its middlewares share.
 * @throws TidegateError INVALID_REQUEST, field "key", if the address is no IP address.
 */
export function clientKey(request: object, client: Client): string {
  const visit = visitOf(request);
  const { ipv6Prefix, warn } = visit?.settings ?? DEFAULT_SETTINGS;
  warnAboutProxySetting(client, warn);

  const { address, example } = client;
  const key = typeof address === "string" ? addressKey(address, ipv6Prefix) : undefined;
  if (key === undefined) {
    const wrong = "must come from an IPv4 or IPv6 address";
    const remedy =
      `behind a proxy, trust it, as in ${example}; ` +
      "without an IP address, as in a test that opens no connection, pass a key function to the middleware";
    throw invalid({ path: ["key"], wrong, got: show(address), remedy }, "INVALID_REQUEST");
  }

  // If this key is denied, the middleware checks whether it belongs to a proxy instead of a client.
  if (visit && !client.trustsAll) {
    visit.client = { key, isProxy: client.isProxy };
  }
  return key;
}

/**
 * Like `clientKey`, for frameworks without a proxy setting of their own. It follows our option `trustProxy`.
 * @param peer the address at the other end of the connection.
 * @param hidesPeer whether the runtime never reveals the peer, which is then taken for a proxy. A missing `peer` is
 * not enough, because a client can cause that by closing its connection.
 */
export function forwardedKey(
  request: object,
  peer: unknown,
  forwardedFor: unknown,
  hidesPeer = false,
): string {
  // Either the number of proxies, or a list of their IP ranges.
  const proxies = visitOf(request)?.settings.trustProxy ?? 0;
  const hasRanges = typeof proxies !== "number";
  const isPeerTrusted = hasRanges ? hidesPeer || isProxy(String(peer), proxies) : proxies > 0;
  const hasHeader = Boolean(forwardedFor);

  return clientKey(request, {
    address: hasHeader && isPeerTrusted ? forwardedAddress(String(forwardedFor), proxies) : peer,
    trustsAll: hasRanges && proxies.some(coversAllAddresses),
    ignoresProxy: hasHeader && !isPeerTrusted,
    isProxy: () => isPeerTrusted && lacksClient(String(forwardedFor ?? ""), proxies),
    example: hasRanges ? 'trustProxy: ["10.0.0.0/8"]' : "trustProxy: 1",
  });
}

function coversAllAddresses(range: string): boolean {
  return range.endsWith("/0");
}

function warnAboutProxySetting({ trustsAll, ignoresProxy, example }: Client, warn: Warn): void {
  if (trustsAll) {
    const message =
      "The application trusts X-Forwarded-For from everybody, so clients can choose their own IP address and bypass " +
      `every limit. Trust only your own proxies, as in ${example}.`;
    reportOnce(warn, "TIDEGATE_TRUST_PROXY_TRUE", message);
  } else if (ignoresProxy) {
    const message =
      "A request has an X-Forwarded-For header, but did not come from a trusted proxy. If this application is " +
      `behind a proxy, all clients share one limit until you trust it, as in ${example}. Otherwise the header is ` +
      "forged and was ignored.";
    reportOnce(warn, "TIDEGATE_FORWARDED_FOR_IGNORED", message);
  }
}
