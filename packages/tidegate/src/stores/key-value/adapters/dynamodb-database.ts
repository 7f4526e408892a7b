// The adapter for DynamoDB. A write compares the whole value, and the table's time to live deletes expired items.

import { messageOf } from "../../../platform/message-of.ts";
import { SECOND_US } from "../../../platform/time-units.ts";
import { asRecord } from "../../../platform/untyped.ts";
import { systemTimer } from "../../../runtime/system.ts";
import { createSystemClock } from "../../../runtime/system-clock.ts";
import type { BuiltInDatabase } from "../built-in-database.ts";
import type { Change, Entry } from "../database.ts";
import { ExpiryProblem, ExpiryTask } from "../expiry-task.ts";
import { type DynamodbClient, ThrottledError } from "./dynamodb-client.ts";

export const DEFAULT_TABLE = "tidegate_counts";

const TABLE_DEFINITION = {
  KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
  AttributeDefinitions: [{ AttributeName: "id", AttributeType: "S" }],
  BillingMode: "PAY_PER_REQUEST",
};
const TIME_TO_LIVE = { Enabled: true, AttributeName: "expiresAt" };

const NO_TABLE = "ResourceNotFoundException";
const NO_PERMISSION = "AccessDeniedException";
/** A local stand-in has its table after this time. AWS needs some seconds, which are an outage. */
const CREATION_WAIT_MS = 300;
const TTL_CHECK_SECONDS = 86_400;
/** DynamoDB deletes by its own clock, and ours may be slow, as by a wrong time zone. It often takes days anyway. */
const CLOCK_MARGIN_SECONDS = 86_400;

interface GetItemOutput {
  readonly Item?: { readonly payload: { readonly S: string } };
}

interface DescribeTimeToLiveOutput {
  readonly TimeToLiveDescription?: {
    readonly AttributeName?: string;
    readonly TimeToLiveStatus?: string;
  };
}

export class DynamodbDatabase implements BuiltInDatabase {
  readonly name = "DynamoDB";
  /** An item has at most 400 KiB. */
  readonly longestValueBytes = 400_000;
  readonly client: object | undefined;
  readonly expiry = new ExpiryTask((signal) => this.#ensureTimeToLive(signal));
  readonly #client: DynamodbClient;
  readonly #table: string;
  readonly #clock = createSystemClock();
  /** Whether the table is known to have no items of the application, which a time to live might delete. */
  #isOwnTable: boolean;
  #creating: Promise<void> | undefined;

  constructor(client: DynamodbClient, table: string) {
    this.client = client.client;
    this.#client = client;
    this.#table = table;
    this.#isOwnTable = table === DEFAULT_TABLE;
  }

  async get(key: string, signal?: AbortSignal): Promise<Entry | undefined> {
    const input = { TableName: this.#table, Key: { id: { S: key } }, ConsistentRead: true };
    const { Item } = (await this.#send("GetItem", input, signal)) as GetItemOutput;
    return Item && { value: Item.payload.S };
  }

  async compareAndSet(key: string, change: Change, signal?: AbortSignal): Promise<Entry | false> {
    const { expected, value, ttlSeconds } = change;
    // DynamoDB has no clock that a write could read.
    const expiresAt = Math.ceil(this.#clock.now() / SECOND_US) + ttlSeconds + CLOCK_MARGIN_SECONDS;
    const input = {
      TableName: this.#table,
      Item: { id: { S: key }, payload: { S: value }, expiresAt: { N: String(expiresAt) } },
      ConditionExpression: expected ? "payload = :expected" : "attribute_not_exists(id)",
      ExpressionAttributeValues: expected && { ":expected": { S: expected.value } },
    };

    try {
      await this.#send("PutItem", input, signal);
    } catch (error) {
      if (asRecord(error).name === "ConditionalCheckFailedException") return false;
      throw error;
    }

    this.expiry.startIfDue();
    return { value };
  }

  isOverload(error: unknown): boolean {
    return error instanceof ThrottledError;
  }

  async close(): Promise<void> {
    this.#client.close();
  }

  /** Sends a command, and creates the table if it is missing. */
  async #send(operation: "GetItem" | "PutItem", input: object, signal: AbortSignal | undefined) {
    try {
      return await this.#client.send(operation, input, signal);
    } catch (error) {
      if (asRecord(error).name !== NO_TABLE) throw error;
    }

    this.#creating ??= this.#createTable(signal).finally(() => {
      this.#creating = undefined;
    });
    await this.#creating;

    return this.#client.send(operation, input, signal).catch((cause) => {
      if (asRecord(cause).name !== NO_TABLE) throw cause;
      throw new Error(`the table ${this.#table} is being created`, { cause });
    });
  }

  async #createTable(signal: AbortSignal | undefined): Promise<void> {
    try {
      await this.#client.send(
        "CreateTable",
        { TableName: this.#table, ...TABLE_DEFINITION },
        signal,
      );
      this.#isOwnTable = true;
    } catch (cause) {
      const isBeingCreated = asRecord(cause).name === "ResourceInUseException";
      if (!isBeingCreated) {
        const command =
          `aws dynamodb create-table --table-name ${this.#table} --billing-mode PAY_PER_REQUEST ` +
          "--key-schema AttributeName=id,KeyType=HASH --attribute-definitions AttributeName=id,AttributeType=S";
        const problem = `the table ${this.#table} is missing, and cannot be created (${messageOf(cause)})`;
        throw new Error(`${problem}; run ${command}`, { cause });
      }
    }
    await new Promise<void>((resolve) => systemTimer.after(CREATION_WAIT_MS, resolve));
  }

  async #ensureTimeToLive(signal: AbortSignal): Promise<number> {
    const TableName = this.#table;
    let output: DescribeTimeToLiveOutput;
    try {
      output = (await this.#client.send(
        "DescribeTimeToLive",
        { TableName },
        signal,
      )) as typeof output;
    } catch (error) {
      // A role that may only read and write items cannot tell. Somebody else has set up its table.
      if (asRecord(error).name === NO_PERMISSION) return TTL_CHECK_SECONDS;
      throw error;
    }

    const { AttributeName, TimeToLiveStatus = "" } = output.TimeToLiveDescription ?? {};
    const isOn = TimeToLiveStatus === "ENABLED" || TimeToLiveStatus === "ENABLING";
    if (isOn && AttributeName === TIME_TO_LIVE.AttributeName) return TTL_CHECK_SECONDS;

    const remedy =
      `run aws dynamodb update-time-to-live --table-name ${TableName} ` +
      "--time-to-live-specification Enabled=true,AttributeName=expiresAt";
    if (isOn || !this.#isOwnTable) throw new ExpiryProblem(remedy);

    try {
      const input = { TableName, TimeToLiveSpecification: TIME_TO_LIVE };
      await this.#client.send("UpdateTimeToLive", input, signal);
    } catch (error) {
      throw asRecord(error).name === NO_PERMISSION ? new ExpiryProblem(remedy) : error;
    }
    return TTL_CHECK_SECONDS;
  }
}
