// Listens on a Unix socket, also if a crashed service has left its file behind.

import { once } from "node:events";
import { lstat, unlink } from "node:fs/promises";
import { connect, type Server } from "node:net";
import { optionError } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";

/** @throws TidegateError INVALID_OPTION, field "socket", if the path is in use or cannot be created. */
export async function listenOnSocket(server: Server, path: string): Promise<void> {
  try {
    if (await isStale(path)) await unlink(path);
    await once(server.listen({ path }), "listening");
  } catch (error) {
    throw optionError("socket", "an unused path in a writable directory", path, messageOf(error));
  }
}

/** Whether the path is a socket on which no process listens. */
async function isStale(path: string): Promise<boolean> {
  const file = await lstat(path).catch(() => undefined);
  if (file?.isSocket() !== true) return false;
  const socket = connect({ path });
  try {
    await once(socket, "connect");
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ECONNREFUSED";
  } finally {
    socket.destroy();
  }
}
