// How nodes talk over HTTP. Each gossip message is the body of one POST, and its answer comes as a request of its own.
// So the response has only a status. The application's own requests between nodes share the port, under another path.

export const GOSSIP_PATH = "/gossip";
export const REQUEST_PATH = "/request";

/** The size of the largest request of the application, and of the largest response. */
export const MAX_REQUEST_BYTES = 16_777_216;

export const STATUS = {
  /** The response to a request of the application. */
  answered: 200,
  /** A gossip message was accepted. */
  received: 204,
  malformed: 400,
  /** The sender is not a member of the receiver's cluster. */
  unlisted: 403,
  tooLarge: 413,
  /** Gossip has rejected the message, for example for its signature. */
  rejected: 422,
  /** The receiver is starting or stopping, or its handler has failed. */
  unavailable: 503,
} as const;

/** The header in which each request and response has the name of its sender. See `formatNodeName()`. */
export const NODE_HEADER = "tidegate-node";

/** A name comes from another machine, so only this much of it may reach the log. */
const MAX_LOGGED_LENGTH = 300;

/** Returns the name of a process: its address, a space, and an id of its start. */
export function formatNodeName(address: string, startId: string): string {
  // The host name of a machine may have characters that a header cannot carry.
  return `${address.replace(/[^!-~]/g, "?")} ${startId}`;
}

export function addressOfNode(name: string): string {
  const [address = ""] = name.slice(0, MAX_LOGGED_LENGTH).split(" ");
  return address;
}
