// Carries messages between nodes that gossip: over a network, a bus, or a simulation.

/**
 * Carries messages. It may lose, repeat, reorder and delay them: no count depends on a single message. It must not
 * deliver those of another cluster that has the same secret.
 * @experimental
 */
export interface Transport {
  /** The address under which other nodes reach this one. */
  readonly address: string;
  /**
   * Starts to receive: `receive` gets each message that arrives, and never throws. It returns false if it rejects
   * the message.
   * @param maxBytes size of the largest message, in both directions. Larger ones may be rejected unread.
   * @throws TidegateError INVALID_OPTION, or rejects with it, if the address is not available.
   */
  open(receive: (message: Uint8Array) => unknown, maxBytes: number): void | Promise<void>;
  /** Sends a message, or loses it. It neither waits nor throws, and delivers nothing before it returns. */
  send(address: string, message: Uint8Array): void;
  /** Addresses of all nodes that should exist, with or without this one. Called before each round. */
  members(): readonly string[];
  /** False until the members have been found, as by a lookup in DNS. A new node waits a minute for that. */
  knowsMembers?(): boolean;
  /** Whether a member rejects the messages of this node because it does not list it. A new node then waits. */
  isRejected?(): boolean;
  /**
   * Whether a peer seems to be running, even if it has not answered yet: for example, it accepts connections. A new
   * node waits 30 s for the counts of such a peer, instead of 2 s.
   */
  isListening?(address: string): boolean;
  /** Closes the transport within about a second, after the messages in flight have arrived. */
  close(): void | Promise<void>;
}
