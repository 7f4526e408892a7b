// Addresses of peers, "host:port".

import { parseAddress } from "./ip-address.ts";

const DEFAULT_PORT = 8083;

const HOST_NAME = /^(?=.{1,253}$)(?![\d.]+$)\w([\w-]{0,61}\w)?(\.\w([\w-]{0,61}\w)?)*\.?$/;

/** Whether a string is a DNS name. An IP address is none. */
export function isHostName(text: string): boolean {
  return HOST_NAME.test(text);
}

/** A host name or an IP address without brackets, and a port. */
export interface PeerAddress {
  readonly host: string;
  readonly port: number;
}

/**
 * Parses "host:port", "[::1]:port", or a host alone.
 * @param defaultPort the port of a host alone; 8083 if left out.
 * @returns undefined if the text is not an address.
 */
export function parsePeerAddress(text: string, defaultPort?: number): PeerAddress | undefined {
  const address = parseListenAddress(text, defaultPort);
  return address?.port === 0 ? undefined : address;
}

/** The same, for an address to listen on: port 0 is any free port. */
export function parseListenAddress(
  text: string,
  defaultPort = DEFAULT_PORT,
): PeerAddress | undefined {
  const match = /^(?:\[([^\]]+)\]|([^:[\]]+))(?::(\d{1,5}))?$/.exec(text);
  const host = match?.[1] ?? match?.[2] ?? (isIpv6(text) ? text : undefined);
  if (host === undefined) return undefined;
  const port = match?.[3] === undefined ? defaultPort : Number(match[3]);
  if (port > 65_535 || (match?.[1] !== undefined && !isIpv6(host))) return undefined;
  return isHostName(host) || isIpv6(host) || parseAddress(host) !== undefined
    ? { host, port }
    : undefined;
}

/** Accepts a zone id, as in "fe80::1%eth0". */
function isIpv6(host: string): boolean {
  return parseAddress(host.replace(/%[\da-z.:-]+$/i, ""))?.length === 8;
}

/** Writes an address as "host:port", with brackets around IPv6. */
export function formatPeerAddress({ host, port }: PeerAddress): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}
