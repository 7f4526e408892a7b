// The HTTP door: the calls as JSON under /v1.

import type { Door } from "../door.ts";

export const httpDoor: Door = {
  async open(context, { host, httpPort: port, socket }) {
    const { startHttpServer } = await import("./http-server.ts");
    return startHttpServer(context, { name: "HTTP", setting: "ports.http", host, port }, socket);
  },
};
