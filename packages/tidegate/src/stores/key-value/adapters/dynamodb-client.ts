// Sends commands through a client of the AWS SDK: the store's own, or the application's.

import { messageOf } from "../../../platform/message-of.ts";
import { asRecord } from "../../../platform/untyped.ts";

/** The part of a DynamoDBClient that we use. */
export interface DriverClient {
  send(command: DriverCommand, options: object): Promise<unknown>;
  destroy(): void;
  /** The SDK calls this method internal, and another handler than Node's has no agents. So any part may be missing. */
  readonly config?: {
    readonly requestHandler?: {
      httpHandlerConfigs?(): { httpAgent?: Agent; httpsAgent?: Agent } | undefined;
    };
  };
}

/** The part of an Agent of node:http that we use. */
interface Agent {
  readonly freeSockets?: Record<string, readonly { destroy(): void }[] | undefined>;
}

type Handler = (request: unknown) => Promise<unknown>;

interface DriverCommand {
  readonly middlewareStack: { add(middleware: (next: Handler) => Handler, position: object): void };
}

type Operation = "CreateTable" | "DescribeTimeToLive" | "GetItem" | "PutItem" | "UpdateTimeToLive";
type Commands = Readonly<Record<Operation, new (input: object) => DriverCommand>>;

/** Source: the errors of PutItem in DynamoDB's API reference. */
const THROTTLING_NAMES: readonly unknown[] = [
  "ProvisionedThroughputExceededException",
  "RequestLimitExceeded",
  "ThrottlingException",
];
/** Below the SDK's retries, and above its parser of errors. */
const BELOW_RETRIES = { step: "deserialize", priority: "high" };

/** The SDK does not know this error, so it does not retry it. */
export class ThrottledError extends Error {}

export class DynamodbClient {
  /** The application's client, if it has passed one. */
  readonly client: DriverClient | undefined;
  readonly #source: DriverClient | (() => DriverClient);
  readonly #commands: Commands;
  #ownClient: DriverClient | undefined;
  /** How often the sockets of the client were dropped. */
  #drops = 0;

  /** @param source the application's client, or a function that creates one for the store. */
  constructor(source: DriverClient | (() => DriverClient), commands: Commands) {
    this.client = typeof source === "function" ? undefined : source;
    this.#source = source;
    this.#commands = commands;
  }

  /** @throws ThrottledError at once. The SDK's own back-off is longer than the time limit of a call. */
  async send(
    operation: Operation,
    input: object,
    abortSignal: AbortSignal | undefined,
  ): Promise<unknown> {
    const command = new this.#commands[operation](input);
    command.middlewareStack.add(reportThrottling, BELOW_RETRIES);

    const dropsBefore = this.#drops;
    try {
      return await this.#open().send(command, { abortSignal });
    } catch (error) {
      if (abortSignal?.aborted && dropsBefore === this.#drops) this.#dropSockets();
      throw error;
    }
  }

  close(): void {
    this.#ownClient?.destroy();
    this.#ownClient = undefined;
  }

  /**
   * After a failover, up to 50 idle sockets lead nowhere, and each would fail a call. The store's own client stays
   * usable, and repeats the commands that were in flight. Those of the application must go on.
   */
  #dropSockets(): void {
    this.#drops += 1;
    if (this.client === undefined) this.#ownClient?.destroy();
    else closeIdleSockets(this.client);
  }

  #open(): DriverClient {
    if (typeof this.#source !== "function") return this.#source;

    this.#ownClient ??= this.#source();
    return this.#ownClient;
  }
}

function closeIdleSockets({ config }: DriverClient): void {
  const { httpAgent, httpsAgent } = config?.requestHandler?.httpHandlerConfigs?.() ?? {};
  for (const agent of [httpAgent, httpsAgent]) {
    for (const socket of Object.values(agent?.freeSockets ?? {}).flat()) socket?.destroy();
  }
}

function reportThrottling(next: Handler): Handler {
  return (request) =>
    next(request).catch((error) => {
      const isThrottled = THROTTLING_NAMES.includes(asRecord(error).name);
      throw isThrottled ? new ThrottledError(messageOf(error)) : error;
    });
}
