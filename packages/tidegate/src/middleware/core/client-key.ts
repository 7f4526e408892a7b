// Derives the default key of a request from the client's IP address. Behind a proxy, that address comes from
// X-Forwarded-For, which clients can forge. So only the entries of private or named proxies count.

import { addressKey, DEFAULT_IPV6_PREFIX } from "../../options/client-ip.ts";
import { invalid, show } from "../../options/problem.ts";
import {
  forwardedAddress,
  isPrivate,
  isProxy,
  lacksClient,
  lastPublicHop,
  namedProxies,
} from "../../options/trusted-proxies.ts";
import { reportOnce, type Warn } from "../../runtime/misuse.ts";
import { emitWarning } from "../../runtime/warnings.ts";
import { visitOf } from "./visit.ts";

/** A client as its framework reports it. */
interface Client {
  readonly address: unknown;
  /** Whether the request has X-Forwarded-For and the application ignores it. */
  readonly ignoresProxy: boolean;
  /** Whether the address is that of a proxy that a setting names. Called only for a denial. */
  isProxy(): boolean;
  /** An example of the framework's setting for proxies, for messages. */
  readonly example: string;
}

/** The origin of a request. */
interface Origin {
  /** The address at the other end of the connection. */
  readonly peer: unknown;
  readonly forwardedFor: unknown;
  /** Whether the peer has no visible address, and the application has said that it is a proxy. */
  readonly isHiddenProxy?: boolean;
}

interface NodeSocket {
  readonly remoteAddress?: string | undefined;
  readonly localAddress?: string | undefined;
  readonly destroyed: boolean;
}

/** No real setup has this many proxies, or one at this address, which is reserved for documentation. */
export const IMPLAUSIBLE_HOPS = 17;
export const IMPLAUSIBLE_PROXY = "192.0.2.2";

const DEFAULT_SETTINGS = { ipv6Prefix: DEFAULT_IPV6_PREFIX, warn: emitWarning };

/**
 * Returns the key for a client whose address the framework has found. It follows the settings of the middleware that
 * handles `request`, and notes the key in the request's "visit", the state that its middlewares share.
 * @throws TidegateError INVALID_REQUEST, field "key", if the address is no IP address.
 */
export function clientKey(request: object, client: Client): string {
  const visit = visitOf(request);
  const { ipv6Prefix, warn } = visit?.settings ?? DEFAULT_SETTINGS;
  if (client.ignoresProxy) warnOfIgnoredHeader(warn, client.example);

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
  if (visit) visit.client = { key, isProxy: client.isProxy };
  return key;
}

/** Like `clientKey`, if no setting names the proxies. Every private address is then taken for a proxy. */
export function defaultKey(request: object, origin: Origin, example: string): string {
  const { peer, forwardedFor, isHiddenProxy = false } = origin;
  const hasHeader = Boolean(forwardedFor);
  const usesHeader = hasHeader && (isHiddenProxy || isPrivate(String(peer)));

  let address = peer;
  if (usesHeader) {
    const hops = String(forwardedFor).split(",");
    address = lastPublicHop(isHiddenProxy ? hops : [...hops, String(peer)]);
  }
  // A private address without the header is no sign of a mistake: it may be a developer's own browser.
  return clientKey(request, {
    address,
    ignoresProxy: hasHeader && !usesHeader,
    isProxy: () => false,
    example,
  });
}

/**
 * Returns the origin of a request whose framework trusts every proxy, and so reports an `ip` of the client's choice.
 * An `ip` that is not from the header stands for the peer, because the application may have set it.
 */
export function originBehindAnyProxy(
  ip: unknown,
  socket: NodeSocket | undefined,
  forwardedFor: unknown,
): Origin {
  const isFromHeader = Boolean(forwardedFor) && String(forwardedFor).includes(String(ip));
  if (!isFromHeader) return { peer: ip, forwardedFor };

  // A client can make `remoteAddress` vanish by a reset, but only a Unix socket is open and has no local address.
  const peer = socket?.remoteAddress;
  const isUnixSocket =
    peer === undefined && !socket?.destroyed && socket?.localAddress === undefined;
  return { peer, forwardedFor, isHiddenProxy: isUnixSocket };
}

/**
 * Like `clientKey`, for frameworks without a proxy setting of their own. It follows our option `trustProxy`.
 * @param peer the address at the other end of the connection.
 * @param hidesPeer whether the runtime never reveals the peer, which `trustProxy` then trusts. A missing `peer` is
 * not enough, because a client can cause that by closing its connection.
 */
export function forwardedKey(
  request: object,
  peer: unknown,
  forwardedFor: unknown,
  hidesPeer = false,
): string {
  const setting = visitOf(request)?.settings.trustProxy;
  const proxies = namedProxies(setting);
  if (proxies === undefined) {
    const isHiddenProxy = hidesPeer && setting !== undefined;
    return defaultKey(request, { peer, forwardedFor, isHiddenProxy }, "trustProxy: 1");
  }

  // Either the number of proxies, or a list of their IP ranges.
  const hasRanges = typeof proxies !== "number";
  const isPeerTrusted = hasRanges ? hidesPeer || isProxy(String(peer), proxies) : proxies > 0;
  const hasHeader = Boolean(forwardedFor);

  return clientKey(request, {
    address: hasHeader && isPeerTrusted ? forwardedAddress(String(forwardedFor), proxies) : peer,
    ignoresProxy: hasHeader && !isPeerTrusted,
    isProxy: () => isPeerTrusted && lacksClient(String(forwardedFor ?? ""), proxies),
    example: hasRanges ? 'trustProxy: ["10.0.0.0/8"]' : "trustProxy: 1",
  });
}

function warnOfIgnoredHeader(warn: Warn, example: string): void {
  const message =
    "A request has an X-Forwarded-For header, but did not come from a trusted proxy. If this application is " +
    `behind a proxy, all clients share one limit until you trust it, as in ${example}. Otherwise the header is ` +
    "forged and was ignored.";
  reportOnce(warn, "TIDEGATE_FORWARDED_FOR_IGNORED", message);
}
