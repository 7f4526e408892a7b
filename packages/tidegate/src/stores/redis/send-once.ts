// Keeps an application's ioredis client from repeating a call whose reply was lost, as it does by default.

import type { Cluster, Command, Redis } from "ioredis";
import { SCRIPT } from "./script.ts";

/** Sent in place of a rejected command, because ioredis expects one reply for each. */
export const NOTHING = "*1\r\n$4\r\nPING\r\n";

const LOST = "the connection was closed during the call";

/** Rejects the unanswered calls of a single connection that has closed, and removes them from its queue. */
export function rejectUnanswered({ commandQueue }: Partial<Redis>): void {
  for (let left = commandQueue?.length ?? 0; left > 0; left -= 1) {
    const item = commandQueue!.shift()!;
    const [script] = item.command.args;
    if (script === SCRIPT.sha || script === SCRIPT.text) item.command.reject(new Error(LOST));
    else commandQueue!.push(item);
  }
}

/** Like `client.sendCommand`, but rejects the command if Redis may have executed it and ioredis writes it again. */
export function sendOnce(client: Cluster, command: Command): unknown {
  const { reject, toWritable } = command;
  let mayHaveRun = false;
  command.toWritable = (stream) => {
    if (mayHaveRun) reject(new Error(LOST));
    const bytes = mayHaveRun ? NOTHING : toWritable.call(command, stream);
    mayHaveRun = true;
    return bytes;
  };
  const reply = client.sendCommand(command);
  // A Cluster has replaced `reject`, to follow redirections. Redis has not executed a command that it redirects.
  const redirect = command.reject;
  command.reject = (error) => {
    if (error.name === "ReplyError") mayHaveRun = false;
    if (error.message.startsWith("ASK ")) sendAsking(client, command, error);
    redirect.call(command, error);
  };
  return reply;
}

/** ioredis puts its ASKING into the node's automatic pipeline, if there is one, so the command would overtake it. */
function sendAsking(cluster: Cluster, { constructor: Asking }: Command, { message }: Error): void {
  if (!cluster.options.redisOptions?.enableAutoPipelining) return;
  // biome-ignore lint/complexity/useLiteralKeys: ioredis finds the node with these two private members.
  const node = cluster["connectionPool"]?.findOrCreate(cluster["natMapper"](message.split(" ")[2]));
  node?.sendCommand(new (Asking as typeof Command)("asking")).catch(() => undefined);
}
