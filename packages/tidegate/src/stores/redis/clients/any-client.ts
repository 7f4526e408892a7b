// Sends the store's commands through a function of the application, for clients that Tidegate does not know.

import { Buffer } from "node:buffer";
import { messageOf } from "../../../platform/message-of.ts";
import { IS_WORKER } from "../../../platform/node-module.ts";
import type { RedisCommands } from "../redis-commands.ts";

/**
 * Sends one command to Redis, once: EVAL or EVALSHA, with `args[2]` as its first key. Resolves with the reply, or
 * rejects with the error of Redis.
 */
export type RedisSend = (command: string, args: string[]) => Promise<unknown>;

/** Valkey GLIDE renames the errors of Redis: "NOSCRIPT" becomes "An error was … - NoScriptError:". */
const GLIDE_ERROR = /^An error was signalled by the server:? - (\w+?)(?:Error)?:/;

/** Words that a client puts before a lost script's error. They have no brace, so they end before any key. */
const BEFORE_NOSCRIPT = /^[^{]*?(?=\bNOSCRIPT\b)/;

export function adaptSend(send: RedisSend): RedisCommands {
  return {
    // Otherwise the store tests for shards, which a Worker cannot. Calls for one slot are right on any server.
    cluster: IS_WORKER,
    ordered: false,
    isServerless: IS_WORKER,
    sendsOnlyScripts: true,
    async send(_key, command) {
      const args = command[0]!.startsWith("EVAL") ? command : asScript(command);
      try {
        return plainReply(await send(args[0]!, args.slice(1)));
      } catch (cause) {
        const message = messageOf(cause).replace(GLIDE_ERROR, codeOf).replace(BEFORE_NOSCRIPT, "");
        throw new Error(message, { cause });
      }
    },
  };
}

/** `send` takes only scripts, but joinDashboard() also needs MGET, and commands with one key. */
function asScript([name, ...args]: string[]): string[] {
  return name === "MGET"
    ? ["EVAL", "return redis.call('MGET', unpack(KEYS))", `${args.length}`, ...args]
    : ["EVAL", `return redis.call('${name}', KEYS[1], unpack(ARGV))`, "1", ...args];
}

function codeOf(_prefix: string, name: string): string {
  return name === "PermissionDenied" ? "NOPERM" : name.toUpperCase();
}

/** Converts the types that clients choose for a reply. Throws if there is no reply, so that a ping fails too. */
function plainReply(reply: unknown): unknown {
  if (Array.isArray(reply)) return reply.map(plainReply);
  if (ArrayBuffer.isView(reply)) return Buffer.from(reply as Uint8Array).toString();
  if (reply instanceof Error) throw reply;
  if (reply === undefined)
    throw new Error("send returned nothing; it must return the reply of Redis");
  return typeof reply === "bigint" ? Number(reply) : reply;
}
