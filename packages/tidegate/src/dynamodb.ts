// The entry point "tidegate/dynamodb": one limit for all processes that use a table of DynamoDB.

import {
  CreateTableCommand,
  DescribeTimeToLiveCommand,
  DynamoDBClient,
  GetItemCommand,
  PutItemCommand,
  UpdateTimeToLiveCommand,
  // @ts-expect-error The repository does not install this driver. dynamodb-client.ts describes the part that we use.
} from "@aws-sdk/client-dynamodb";
import {
  createBuiltInStore,
  type KeyValueStoreOptions,
  validateStoreOptions,
} from "./database-store.ts";
import { validateDatabaseUrl } from "./options/database-url.ts";
import { optionError } from "./options/options.ts";
import { invalid } from "./options/problem.ts";
import { asRecord } from "./platform/untyped.ts";
import type { Store } from "./ports/handles.ts";
import { type DriverClient, DynamodbClient } from "./stores/key-value/adapters/dynamodb-client.ts";
import { DEFAULT_TABLE, DynamodbDatabase } from "./stores/key-value/adapters/dynamodb-database.ts";

/** Options of the DynamoDB store. Without a `client`, the AWS SDK finds your region and credentials as usual. */
export interface DynamodbStoreOptions extends KeyValueStoreOptions {
  /** Another endpoint than that of your region, such as "http://localhost:8000" for DynamoDB Local. */
  readonly url?: string | undefined;
  /** A `DynamoDBClient`, which you destroy yourself. */
  readonly client?: { send(...args: never[]): unknown } | undefined;
  /** The name of the table; default "tidegate_counts". It is created if it is missing, with billing per request. */
  readonly table?: string | undefined;
}

const TABLE_NAME = /^[\w.-]{3,255}$/;

const URL_FORM = {
  example: "http://localhost:8000",
  matches: (url: string) => /^https?:\/\//.test(url) && URL.canParse(url),
};

/**
 * Creates a store in DynamoDB. Limiters with the same table and policies share counts. Its policies have the defaults
 * `timeout: "250ms"` and `onStoreFailure: "local"`. A check that DynamoDB keeps throttling is denied as overload.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const limiter = createLimiter({ store: dynamodbStore(), policies });
 */
export function dynamodbStore(options: DynamodbStoreOptions = {}): Store {
  validateStoreOptions("dynamodbStore", options, ["url", "client", "table"]);
  const { table = DEFAULT_TABLE } = options;
  if (typeof table !== "string" || !TABLE_NAME.test(table)) {
    throw optionError("table", "3 to 255 letters, digits, _, - and .", table);
  }

  const client = new DynamodbClient(chooseClient(options), {
    CreateTable: CreateTableCommand,
    DescribeTimeToLive: DescribeTimeToLiveCommand,
    GetItem: GetItemCommand,
    PutItem: PutItemCommand,
    UpdateTimeToLive: UpdateTimeToLiveCommand,
  });
  return createBuiltInStore(new DynamodbDatabase(client, table), options);
}

/** Returns the application's client, or a function that creates one for the store. */
function chooseClient({ url, client }: DynamodbStoreOptions): DriverClient | (() => DriverClient) {
  if (client === undefined) {
    const settings = url === undefined ? {} : { endpoint: validateDatabaseUrl(url, URL_FORM) };
    return () => new DynamoDBClient(settings);
  }

  if (typeof asRecord(client).send === "function") return client as DriverClient;
  throw invalid({ path: ["client"], expected: "a DynamoDBClient of @aws-sdk/client-dynamodb" });
}
