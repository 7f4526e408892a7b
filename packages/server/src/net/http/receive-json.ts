// Receives the JSON body of a request.

import { isUtf8 } from "node:buffer";
import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { ProblemError } from "../../base/problem.ts";

export const DEFAULT_MAX_BYTES = 65_536;

/**
 * Receives and parses the body.
 * @throws ProblemError if the body is too large, compressed, or not JSON in UTF-8.
 */
export function receiveJson(
  request: IncomingMessage,
  maxBytes = DEFAULT_MAX_BYTES,
): Promise<unknown> {
  validateHeaders(request.headers);
  return receiveJsonOfAnyType(request, maxBytes);
}

/** Like `receiveJson`, but ignores Content-Type and Content-Encoding. */
export function receiveJsonOfAnyType(
  request: IncomingMessage,
  maxBytes = DEFAULT_MAX_BYTES,
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let length = 0;

    request.on("data", (chunk: Buffer) => {
      length += chunk.length;
      if (length <= maxBytes) {
        chunks.push(chunk);
      } else {
        // The rest of the body is still read, and discarded.
        const detail = `The body may have ${maxBytes} bytes at most.`;
        reject(new ProblemError("body-too-large", detail));
      }
    });
    request.on("end", () => {
      try {
        resolve(parse(chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks)));
      } catch (error) {
        reject(error);
      }
    });
    request.on("error", () => reject(invalid("The request ended before the end of its body.")));
  });
}

function parse(body: Buffer): unknown {
  // Without this check, different keys with invalid bytes would become the same one.
  if (!isUtf8(body)) throw invalid("The body is not JSON: it is not UTF-8.");
  if (body.length === 0) throw invalid("The body is empty; it must be JSON.");

  try {
    return JSON.parse(body.toString("utf8"));
  } catch (error) {
    throw invalid(`The body is not JSON: ${(error as Error).message}`);
  }
}

function validateHeaders(headers: IncomingHttpHeaders): void {
  const { "content-type": type = "", "content-encoding": encoding = "identity" } = headers;
  // The usual headers need no regular expression.
  if (type === "application/json" && encoding === "identity") return;

  if (!/^application\/json\s*(;|$)/i.test(type)) {
    throw new ProblemError("unsupported-media-type", "The body must be application/json.");
  }
  if (encoding.toLowerCase() !== "identity") {
    const detail = `The body must not be compressed, got Content-Encoding ${encoding}.`;
    throw new ProblemError("unsupported-media-type", detail);
  }

  const charset = /;\s*charset="?(?<name>[^";\s]+)/i.exec(type)?.groups?.name ?? "utf-8";
  if (!/^utf-?8$/i.test(charset)) {
    throw new ProblemError("unsupported-media-type", `The body must be UTF-8, got ${charset}.`);
  }
}

function invalid(detail: string): ProblemError {
  return new ProblemError("invalid-request", detail);
}
