// The members of a cluster by DNS: all addresses of one name, looked up again every few seconds. If a lookup
// fails, the last known members stay.

import { lookup } from "node:dns/promises";
import { formatPeerAddress, type PeerAddress } from "../../../options/peer-address.ts";
import { type Timer, waitAtMost } from "../../../ports/timer.ts";

/** Time between two lookups. */
export const LOOKUP_INTERVAL_MS = 5_000;
/** How long a start waits for the first answer. */
const FIRST_ANSWER_MS = 2_000;

export interface DnsMembersOptions {
  /** The name, and the port of all members. */
  readonly name: PeerAddress;
  readonly timer: Timer;
  /** Called when lookups begin to fail, with the error, and when they succeed again, without one. */
  readonly resolved: (error: Error | undefined, members: readonly string[]) => void;
  /** Returns all addresses of a name. Default: the resolver of the system, with its search domains. */
  readonly resolve?: (host: string) => Promise<readonly string[]>;
}

/** The members as of the last successful lookup. */
export interface DnsMembers {
  members(): readonly string[];
  close(): void;
}

/** Starts the lookups. Resolves after the first answer, or after two seconds. */
export async function watchDns(options: DnsMembersOptions): Promise<DnsMembers> {
  const { name, timer, resolved, resolve = resolveBySystem } = options;
  let members: readonly string[] = [];
  let isFailing = false;
  let isClosed = false;
  let cancelNextLookup: (() => void) | undefined;

  /** Never rejects. */
  async function lookUp(): Promise<void> {
    let error: Error | undefined;
    try {
      const hosts = await resolve(name.host);
      if (hosts.length === 0) throw new Error("the name has no addresses");
      const addresses = hosts.map((host) => formatPeerAddress({ host, port: name.port }));
      members = [...new Set(addresses)].sort();
    } catch (thrown) {
      error = thrown as Error;
    }
    if (isClosed) return;

    cancelNextLookup = timer.after(LOOKUP_INTERVAL_MS, lookUp);

    // Report only changes, or an outage of DNS would fill the log.
    const hasFailed = error !== undefined;
    if (hasFailed !== isFailing) {
      isFailing = hasFailed;
      resolved(error, members);
    }
  }

  await waitAtMost(FIRST_ANSWER_MS, timer, lookUp());
  return {
    members: () => members,
    close() {
      isClosed = true;
      cancelNextLookup?.();
    },
  };
}

async function resolveBySystem(host: string): Promise<readonly string[]> {
  const addresses = await lookup(host, { all: true });
  return addresses.map(({ address }) => address);
}
