// Sends a command through an application's ioredis client, which by default repeats a command whose reply was lost.

import type { Cluster, Command, Redis } from "ioredis";

/** Sent in place of a rejected command, because ioredis expects one reply for each. */
export const NOTHING = "*1\r\n$4\r\nPING\r\n";

/** Like `client.sendCommand`, but rejects the command if Redis may have executed it and ioredis writes it again. */
export function sendOnce(client: Redis | Cluster, command: Command): unknown {
  const { reject, toWritable } = command;
  let mayHaveRun = false;
  command.toWritable = (stream) => {
    if (mayHaveRun) reject(new Error("the connection was closed during the call"));
    const bytes = mayHaveRun ? NOTHING : toWritable.call(command, stream);
    mayHaveRun = true;
    return bytes;
  };
  const reply = client.sendCommand(command);
  if (!client.isCluster) return reply;
  // A Cluster has replaced `reject`, to follow redirections. Redis has not executed a command that it redirects.
  const redirect = command.reject;
  command.reject = (error) => {
    if (error.name === "ReplyError") mayHaveRun = false;
    if (error.message.startsWith("ASK ")) sendAsking(client as Cluster, command, error);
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
