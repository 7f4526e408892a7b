// Reflection lets a tool such as grpcurl call the service without its proto files. The client asks for the list of
// services, or for the file that defines a symbol, and gets that file's descriptor in protobuf. The service speaks both
// versions of this protocol.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import {
  credentials,
  loadPackageDefinition,
  type ServiceClientConstructor,
  status,
} from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { type TestContext, test } from "vitest";
import { startTestService } from "../../service-support.ts";

const require = createRequire(import.meta.url);
const protoFolder = join(dirname(require.resolve("@grpc/reflection")), "../proto");
const { FileDescriptorProto } = require("protobufjs/ext/descriptor");

interface Reflection {
  list_services_response?: { service: { name: string }[] };
  file_descriptor_response?: { file_descriptor_proto: Buffer[] };
  error_response?: { error_code: number };
}

interface FieldDescriptor {
  readonly name: string;
  readonly number: number;
  readonly typeName?: string;
  readonly proto3Optional?: boolean;
}

interface MessageDescriptor {
  readonly name: string;
  readonly field: FieldDescriptor[];
  readonly nestedType: { readonly name: string }[];
}

/** The fields of CheckLimitResponse. `proto3Optional` marks those that are declared `optional`. */
const RESPONSE_FIELDS = [
  { number: 1, name: "allowed", proto3Optional: false },
  { number: 2, name: "policy", proto3Optional: false },
  { number: 3, name: "key", proto3Optional: false },
  { number: 4, name: "limit_name", proto3Optional: false },
  { number: 5, name: "limit", proto3Optional: false },
  { number: 6, name: "remaining", proto3Optional: false },
  { number: 7, name: "retry_after_ms", proto3Optional: true },
  { number: 8, name: "reset_after_ms", proto3Optional: false },
  { number: 9, name: "source", proto3Optional: false },
  { number: 10, name: "delay_ms", proto3Optional: false },
  { number: 11, name: "soft", proto3Optional: false },
  { number: 12, name: "near_limit", proto3Optional: false },
  { number: 13, name: "shadow", proto3Optional: false },
  { number: 15, name: "parts", proto3Optional: false },
  { number: 20, name: "only_held", proto3Optional: false },
  { number: 21, name: "crossed", proto3Optional: false },
  { number: 22, name: "next_unit_after_ms", proto3Optional: true },
];

/** GetStatusResponse begins with the same fields, up to `shadow`. */
const SHARED_FIELDS = 13;

/** Asks through a client made from the protocol's own proto file. */
function connect(context: TestContext, port: number, version: "v1" | "v1alpha") {
  const file = join(protoFolder, `grpc/reflection/${version}/reflection.proto`);
  // biome-ignore lint/suspicious/noExplicitAny: grpc-js types loaded packages by hand
  const loaded = loadPackageDefinition(loadSync(file, { keepCase: true, defaults: false })) as any;
  const Client: ServiceClientConstructor = loaded.grpc.reflection[version].ServerReflection;
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  context.onTestFinished(() => client.close());

  return (requests: readonly object[]): Promise<Reflection[]> => {
    return new Promise((resolve, reject) => {
      const answers: Reflection[] = [];
      const stream = client.ServerReflectionInfo!();
      stream.on("data", (answer: Reflection) => answers.push(answer));
      stream.on("error", reject);
      stream.on("end", () => resolve(answers));
      for (const request of requests) stream.write(request);
      stream.end();
    });
  };
}

for (const version of ["v1", "v1alpha"] as const) {
  test(`${version} lists the services and describes their messages as protoc would`, async (context) => {
    const { service } = await startTestService(context);
    const ask = connect(context, service.addresses.grpc.port, version);

    const [list, limiter, health, unknownSymbol] = await ask([
      { list_services: "*" },
      { file_containing_symbol: "tidegate.v1.RateLimiter" },
      { file_containing_symbol: "grpc.health.v1.Health" },
      { file_containing_symbol: "tidegate.v1.Nope" },
    ]);

    const names = list!.list_services_response!.service.map(({ name }) => name).sort();
    assert.deepEqual(names, ["grpc.health.v1.Health", "tidegate.v1.RateLimiter"]);
    assert.equal(unknownSymbol!.error_response!.error_code, status.NOT_FOUND);

    const response = messageOf(limiter!, "CheckLimitResponse");
    const fields = response.field.map(({ number, name, proto3Optional }) => ({
      number,
      name,
      proto3Optional,
    }));
    assert.deepEqual(fields, RESPONSE_FIELDS);

    const statusFields = messageOf(limiter!, "GetStatusResponse").field;
    assert.deepEqual(statusFields.slice(0, SHARED_FIELDS), response.field.slice(0, SHARED_FIELDS));
    assert.equal(statusFields[SHARED_FIELDS]!.name, "limits");

    // protoc describes a map as a list of a nested type, which it names after the field.
    const statuses = messageOf(health!, "HealthListResponse");
    assert.equal(statuses.nestedType[0]!.name, "StatusesEntry");
    assert.equal(statuses.field[0]!.typeName, "StatusesEntry");
  });
}

/** Finds the descriptor of a message in the files of an answer. */
function messageOf(answer: Reflection, name: string): MessageDescriptor {
  for (const bytes of answer.file_descriptor_response!.file_descriptor_proto) {
    const file = FileDescriptorProto.decode(bytes) as { messageType: MessageDescriptor[] };
    const found = file.messageType.find((message) => message.name === name);
    if (found !== undefined) return found;
  }
  throw new Error(`no ${name} in the answer`);
}
