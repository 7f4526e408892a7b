// Serves the texts of the admin port, such as /metrics and the files of the dashboard, with gzip where that helps.

import type { IncomingMessage } from "node:http";
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import { NO_STORE, sendBody } from "../../net/http/answer.ts";
import { get, type HttpHandler } from "../../net/http/router.ts";
import type { FrontendContext } from "../frontend.ts";

interface Content {
  readonly status: number;
  readonly type: string;
  readonly body: string;
  readonly headers?: Readonly<Record<string, string>>;
}

const compress = promisify(gzip);
/** Each content is compressed once, however many requests share it: a gzip stream takes 250 KiB. */
const compressedBodies = new WeakMap<Content, Promise<Buffer>>();
/** Smaller bodies fit into one packet anyway. */
const MIN_COMPRESSED_LENGTH = 1_024;
/** Matches gzip in an Accept-Encoding header, unless it is refused by "q=0". */
const ACCEPTS_GZIP = /\bgzip\b(?!\s*;\s*q=0(\.0*)?(?![.\d]))/i;

/** Returns a GET handler that sends the content from `read`, compressed if the client accepts that. */
export function serveContent(
  { readiness }: FrontendContext,
  read: (request: IncomingMessage) => Promise<Content>,
): HttpHandler {
  return get(async (request, response) => {
    request.resume();
    const content = await read(request);
    const { status, type, body } = content;
    const headers = {
      ...content.headers,
      ...NO_STORE,
      "Content-Type": type,
      Vary: "Accept-Encoding",
    };

    const acceptsGzip = ACCEPTS_GZIP.test(String(request.headers["accept-encoding"]));
    if (acceptsGzip && body.length >= MIN_COMPRESSED_LENGTH) {
      const compressed = await compressOnce(content);
      sendBody(response, readiness, status, compressed, { ...headers, "Content-Encoding": "gzip" });
    } else {
      sendBody(response, readiness, status, body, headers);
    }
  });
}

function compressOnce(content: Content): Promise<Buffer> {
  const compressed = compressedBodies.get(content) ?? compress(content.body);
  compressedBodies.set(content, compressed);
  return compressed;
}
