// A command that can be abandoned: ioredis then never sends it, whichever queue it is in. By itself, ioredis sends
// commands from its offline queue even after they have timed out. Only for connections that Tidegate opens.

import type { Socket } from "node:net";
import type { Command } from "ioredis";
import { loadIoredis } from "./open-ioredis.ts";

/** A command that can be abandoned. */
export interface OwnCall extends Command {
  /** Number of times that it was written, and the connection of the last time. */
  writes: number;
  lastStream: Socket | undefined;
  /** Rejects the command, and prevents it from being written from now on. */
  abandon(error: Error): void;
}

/** Sent in place of an abandoned command, because ioredis expects one reply for each. */
export const NOTHING = "*1\r\n$4\r\nPING\r\n";

/** Creates the class of such commands from ioredis' `Command`. */
export function createOwnCallClass(): new (
  ...args: ConstructorParameters<typeof Command>
) => OwnCall {
  return class extends loadIoredis().Command {
    writes = 0;
    lastStream: Socket | undefined;
    #abandoned = false;

    override toWritable(stream: Socket): string | Buffer {
      if (this.#abandoned) return NOTHING;

      this.writes += 1;
      this.lastStream = stream;
      return super.toWritable(stream);
    }

    abandon(error: Error): void {
      this.#abandoned = true;
      this.args = [];
      this.reject(error);
    }
  };
}
