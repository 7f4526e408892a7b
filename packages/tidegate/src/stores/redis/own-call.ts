// A command that can be abandoned: ioredis then never sends it, whichever queue it is in. By itself, ioredis sends
// commands from its offline queue even after they have timed out. Only for connections that Tidegate opens.

import type { Command } from "ioredis";
import { loadIoredis } from "./open-ioredis.ts";

/** A command that can be abandoned. */
export interface OwnCall extends Command {
  /** Set to false after the command was sent or queued. While it is true, a write happens without delay. */
  atOnce: boolean;
  /** Number of times that it was written, and the connection of the last time. */
  writes: number;
  lastStream: object | undefined;
  /**
   * Rejects the command and prevents it from being sent. If it was written without delay, its connection has been
   * silent for the caller's whole wait, or is that far behind. That connection is destroyed, with all its unsent data.
   */
  abandon(error: Error): void;
}

/** Sent in place of an abandoned command, because ioredis expects one reply for each. */
export const NOTHING = "*1\r\n$4\r\nPING\r\n";

/** Creates the class of such commands from ioredis' `Command`. */
export function createOwnCallClass(): new (
  ...args: ConstructorParameters<typeof Command>
) => OwnCall {
  return class extends loadIoredis().Command {
    atOnce = true;
    writes = 0;
    lastStream: object | undefined;
    #abandoned = false;
    #stream: { destroy?(error: Error): unknown } | undefined;

    override toWritable(stream: object): string | Buffer {
      if (this.#abandoned) return NOTHING;
      // If a Cluster has moved the slot, the command is written again. The first connection has answered by then.
      this.#stream = this.atOnce ? stream : undefined;
      this.writes += 1;
      this.lastStream = stream;
      return super.toWritable(stream);
    }

    abandon(error: Error): void {
      this.#abandoned = true;
      this.args = [];
      this.reject(error);
      this.#stream?.destroy?.(error);
    }
  };
}
