// For `node --import`: makes each gRPC connection of a service too old from its start. The service checks the age every
// second, so it closes a connection that often. Each close adds a line to its log.

import { Connection } from "../../../packages/server/src/net/connection.ts";

const closed = new WeakSet<Connection>();

Object.defineProperty(Connection.prototype, "isOld", {
  get(this: Connection): boolean {
    if (this.socket.localPort !== Number(process.env.TIDEGATE_GRPC_PORT)) return false;

    if (!closed.has(this)) console.error("closed for its age");
    closed.add(this);
    return true;
  },
});
