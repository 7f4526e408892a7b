// Guesses the host under which peers reach this machine, for a node that listens on all its addresses.

import { hostname, type NetworkInterfaceInfo, networkInterfaces } from "node:os";

/** Whether a server on this host listens on all addresses of the machine, as on 0.0.0.0 or "::". */
export function isAnyHost(host: string): boolean {
  return /^[0.:]+$/.test(host);
}

/** Returns the first address of this machine that is not a loopback address, IPv4 before IPv6; else its host name. */
export function findOwnHost(
  interfaces: NodeJS.Dict<NetworkInterfaceInfo[]> = networkInterfaces(),
): string {
  // An IPv6 address with a scope id is link-local, and of no use to another machine without its own scope.
  const outward = Object.values(interfaces)
    .flatMap((addresses) => addresses ?? [])
    .filter(({ internal, scopeid }) => !internal && !scopeid);
  const found = outward.find(({ family }) => family === "IPv4") ?? outward[0];
  return found?.address ?? hostname();
}
