// A command that can be abandoned: ioredis then never sends it, whichever queue it is in. By itself, ioredis sends
// commands from its offline queue even after they have timed out. Only for connections that Tidegate opens.

import type { Socket } from "node:net";
import type { Command } from "ioredis";
import { NO_OP_COMMAND } from "../redis-commands.ts";
import { loadIoredis } from "./open-ioredis.ts";

export interface AbandonableCommand extends Command {
  /** How often it was written to a socket. That is more than once if a Cluster has redirected it. */
  writes: number;
  /** The socket to which it was last written. */
  lastStream: Socket | undefined;
  /** Rejects the command, and prevents it from being written from now on. */
  abandon(error: Error): void;
}

/** The class extends `Command` of ioredis, so it can be created only once that optional package is loaded. */
export function createAbandonableCommandClass(): new (
  ...args: ConstructorParameters<typeof Command>
) => AbandonableCommand {
  return class extends loadIoredis().Command {
    writes = 0;
    lastStream: Socket | undefined;
    #abandoned = false;

    /** ioredis calls this each time it writes the command. */
    override toWritable(stream: Socket): string | Buffer {
      if (this.#abandoned) return NO_OP_COMMAND;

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
