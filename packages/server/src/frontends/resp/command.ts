// The interface between a command of the Redis protocol and the connection that runs it.

import type { Caller } from "../../access/caller.ts";
import type { RespReply } from "./replies.ts";

/** The state of one connection. */
export interface RespClient {
  protocol: 2 | 3;
  /** Uses the token from now on. Returns false, and changes nothing, if the service rejects it. */
  authenticate(token: string): boolean;
  /** @throws ProblemError if the service does not accept the client. */
  identify(): Caller;
}

/**
 * Runs a command. The connection turns its errors into replies.
 * @param argv the name of the command, then its arguments.
 */
export type RespCommand = (argv: readonly string[], client: RespClient) => RespReply;
