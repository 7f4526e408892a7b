// A node can have several addresses. The list of members may have "10.0.0.7:8083" for a node that calls itself
// "tidegate-2:8083", and it usually includes this node too. The address book records what the answers to our messages
// have shown about that, so that each node counts once.

/** An address of this node is checked again after this time, because it may belong to another node by then. */
const RECHECK_OWN_US = 60_000_000;

export class AddressBook {
  /** The addresses under which this node reaches itself, and when each must be checked again. */
  readonly #ownAddresses = new Map<string, number>();
  /** Maps a member's listed address to the address that it advertises, if the two differ. */
  readonly #aliases = new Map<string, string>();

  /** @param advertised the address by which this node calls itself. It is never checked. */
  constructor(advertised: string) {
    this.#ownAddresses.set(advertised, Number.POSITIVE_INFINITY);
  }

  isOwn(address: string): boolean {
    return this.#ownAddresses.has(address);
  }

  /** Adds an address of this node, or postpones its next check. It must not be the advertised one. */
  addOwn(address: string, now: number): void {
    this.#ownAddresses.set(address, now + RECHECK_OWN_US);
  }

  removeOwn(address: string): void {
    this.#ownAddresses.delete(address);
  }

  /** Returns the own addresses whose check is due, and schedules their next one. The caller sends a request to each. */
  takeOwnDueForCheck(now: number): string[] {
    const due: string[] = [];
    for (const [address, checkAt] of this.#ownAddresses) {
      if (now > checkAt) {
        due.push(address);
        this.addOwn(address, now);
      }
    }
    return due;
  }

  addAlias(alias: string, advertised: string): void {
    this.#aliases.set(alias, advertised);
  }

  /** Drops the aliases that are no members any more, or whose node has gone: another one may answer there now. */
  dropStaleAliases(members: readonly string[], isReachable: (address: string) => boolean): void {
    for (const [alias, advertised] of this.#aliases) {
      if (!isReachable(advertised) || !members.includes(alias)) {
        this.#aliases.delete(alias);
      }
    }
  }

  /** Returns the advertised addresses of the members, without this node. */
  resolvePeers(members: readonly string[]): Set<string> {
    const addresses = new Set<string>();
    for (const member of members) {
      const advertised = this.#aliases.get(member) ?? member;
      if (!this.isOwn(member) && !this.isOwn(advertised)) {
        addresses.add(advertised);
      }
    }
    return addresses;
  }
}
