// Follows the handshakes of a TLS server. Node reports the TCP socket when a client connects, and another socket when
// its handshake has succeeded. In between, the client already takes memory.

import type { Socket } from "node:net";
import type { Server as TlsServer } from "node:tls";

interface HandshakeListener {
  started(tcpSocket: Socket): void;
  /** @param tcpSocket undefined if it has closed already. */
  succeeded(tlsSocket: Socket, tcpSocket: Socket | undefined): void;
}

/** Also ends a handshake if it fails, or if the server closes. */
export function watchHandshakes(server: TlsServer, listener: HandshakeListener): void {
  // A TLS socket has no public link to its TCP socket, but it has the same addresses.
  const tcpSockets = new Map<string, Socket>();

  server.on("connection", (socket: Socket) => {
    const addresses = addressesOf(socket);
    tcpSockets.set(addresses, socket);
    socket.on("close", () => {
      if (tcpSockets.get(addresses) === socket) tcpSockets.delete(addresses);
    });
    listener.started(socket);
  });

  server.on("secureConnection", (tlsSocket) => {
    const addresses = addressesOf(tlsSocket);
    const tcpSocket = tcpSockets.get(addresses);
    tcpSockets.delete(addresses);
    listener.succeeded(tlsSocket, tcpSocket);
  });

  // If a handshake times out, node:tls only reports it. This listener runs first, or "clientError" would respond.
  server.prependListener("tlsClientError", (_, socket) => socket.destroy());

  // A client that is silent in its handshake must not delay the stop of the server.
  const close = server.close.bind(server);
  server.close = (closed) => {
    for (const socket of tcpSockets.values()) socket.destroy();
    return close(closed);
  };
}

function addressesOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}
