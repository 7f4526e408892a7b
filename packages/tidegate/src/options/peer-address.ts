// Parses and formats the addresses of gossip peers: "host:port".

import { parseAddress } from "./ip-address.ts";

const DEFAULT_PORT = 8083;

/** Labels of up to 63 characters with dots between them, 253 characters in all, and not only digits and dots. */
const HOST_NAME = /^(?=.{1,253}$)(?![\d.]+$)\w([\w-]{0,61}\w)?(\.\w([\w-]{0,61}\w)?)*\.?$/;

/** A host in brackets, or a host without colons; and then the optional port. */
const HOST_AND_PORT =
  /^(?:\[(?<inBrackets>[^\]]+)\]|(?<plainHost>[^:[\]]+))(?::(?<portText>\d{1,5}))?$/;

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

/** Like parsePeerAddress(), for an address to listen on. It also accepts port 0, which means any free port. */
export function parseListenAddress(
  text: string,
  defaultPort = DEFAULT_PORT,
): PeerAddress | undefined {
  const { inBrackets, plainHost, portText } = HOST_AND_PORT.exec(text)?.groups ?? {};
  // An IPv6 address without a port needs no brackets.
  const host = inBrackets ?? plainHost ?? (isIpv6(text) ? text : undefined);
  if (host === undefined) return undefined;

  const port = portText === undefined ? defaultPort : Number(portText);
  if (port > 65_535) return undefined;

  const isValidHost = inBrackets === undefined ? isHost(host) : isIpv6(host);
  return isValidHost ? { host, port } : undefined;
}

function isHost(text: string): boolean {
  return isHostName(text) || isIpv6(text) || parseAddress(text) !== undefined;
}

/** Accepts a zone id, as in "fe80::1%eth0". */
function isIpv6(host: string): boolean {
  return parseAddress(host.replace(/%[\da-z.:-]+$/i, ""))?.length === 8;
}

/** Writes an address as "host:port", with brackets around IPv6. */
export function formatPeerAddress({ host, port }: PeerAddress): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}
