// In a worker of node:cluster, the HTTP server of Bun ignores `exclusive`, and shares its port with the other workers.
// So such a worker also binds the UDP port with the same number, which only one process can hold. It sends nothing.

import { once } from "node:events";
import type { AddressInfo } from "node:net";

/** Returns a function that releases the port. Rejects with EADDRINUSE if another worker has it. */
export async function lockPort({ address, port, family }: AddressInfo): Promise<() => void> {
  const sharesPorts = "Bun" in globalThis && process.getBuiltinModule("node:cluster").isWorker;
  if (!sharesPorts) return () => {};

  const { createSocket } = process.getBuiltinModule("node:dgram");
  const socket = createSocket(family === "IPv6" ? "udp6" : "udp4");
  // A later error without a listener would end the process.
  socket.on("error", () => {}).unref();
  const bound = once(socket, "listening");
  socket.bind({ address, port, exclusive: true });
  await bound;

  let isHeld = true;
  return () => {
    if (isHeld) socket.close();
    isHeld = false;
  };
}
