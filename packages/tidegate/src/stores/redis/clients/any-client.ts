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

export function adaptSend(send: RedisSend): RedisCommands {
  return {
    // A Cloudflare Worker cannot run the store's test for shards, so it assumes a Cluster. Each call then has keys of
    // one slot only, which is correct on any server.
    cluster: IS_WORKER,
    // The function may use a pool of connections.
    ordered: false,
    // A Worker keeps no connection from one request to the next.
    isServerless: IS_WORKER,
    sendsOnlyScripts: true,
    async send(_key, command) {
      const args = command[0]!.startsWith("EVAL") ? command : wrapInScript(command);
      try {
        return normalizeReply(await send(args[0]!, args.slice(1)));
      } catch (cause) {
        throw new Error(normalizeError(messageOf(cause)), { cause });
      }
    },
  };
}

/** `send` takes only scripts, but joinDashboard() also needs MGET, and commands with one key. */
function wrapInScript([name, ...args]: string[]): string[] {
  return name === "MGET"
    ? ["EVAL", "return redis.call('MGET', unpack(KEYS))", `${args.length}`, ...args]
    : ["EVAL", `return redis.call('${name}', KEYS[1], unpack(ARGV))`, "1", ...args];
}

/** Converts the types that clients choose for a reply. Throws if there is no reply, so that a ping fails too. */
function normalizeReply(reply: unknown): unknown {
  if (Array.isArray(reply)) return reply.map(normalizeReply);
  if (ArrayBuffer.isView(reply)) return Buffer.from(reply as Uint8Array).toString();
  if (reply instanceof Error) throw reply;
  if (reply === undefined) {
    throw new Error("send returned nothing; it must return the reply of Redis");
  }
  return typeof reply === "bigint" ? Number(reply) : reply;
}

/** Valkey GLIDE renames the errors of Redis: "NOSCRIPT" becomes "An error was … - NoScriptError:". */
const GLIDE_ERROR = /^An error was signalled by the server:? - (\w+?)(?:Error)?:/;

/**
 * The words that a client puts before NOSCRIPT, as in "ReplyError: NOSCRIPT …". They end before any brace, so that a
 * key with this word cannot match.
 */
const BEFORE_NOSCRIPT = /^[^{]*?(?=\bNOSCRIPT\b)/;

/** Makes a message begin with the error code of Redis, by which the store recognises it. */
function normalizeError(message: string): string {
  const toRedisCode = (_match: string, glideName: string) =>
    glideName === "PermissionDenied" ? "NOPERM" : glideName.toUpperCase();
  return message.replace(GLIDE_ERROR, toRedisCode).replace(BEFORE_NOSCRIPT, "");
}
