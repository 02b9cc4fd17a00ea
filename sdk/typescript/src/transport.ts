/** JSON-RPC over HTTP. */

import { CodecError, RpcError, TransportError } from "./errors.js";

/** Maximum length of a response: four times the default limit of a node. */
export const RESPONSE_BYTES_MAX = 64 * 1024 * 1024;
/** Above the minute for which a node may run a statement or wait for a transaction. */
export const REQUEST_TIMEOUT_MS = 70_000;

export interface TransportOptions {
  requestTimeoutMs?: number;
  /** Token for administration and SQL, from `HOME/admin-token`. */
  adminToken?: string;
  /** Default: that of the package `ws` in Node, and the global one in browsers. */
  WebSocket?: new (url: string, protocols: string[], options: { maxPayload: number }) => any;
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

export function encodeRequest(method: string, params: unknown[]): string {
  return JSON.stringify({ jsonrpc: "2.0", id: 1, method, params });
}

/** Returns the result of a response, or throws its error. */
export function unwrap(response: any): unknown {
  if (response?.error) throw new RpcError(response.error);
  if (response?.result === undefined) throw new CodecError("the response has no result");
  return response.result;
}

/** Sends one request, and returns the parsed response. */
export async function post(
  url: string,
  method: string,
  params: unknown[],
  options: TransportOptions,
): Promise<unknown> {
  const headers: Record<string, string> = { "content-type": "application/json" };
  if (options.adminToken) headers.authorization = `Bearer ${options.adminToken}`;
  const signal = AbortSignal.timeout(options.requestTimeoutMs ?? REQUEST_TIMEOUT_MS);
  const body = encodeRequest(method, params);
  let [text, status] = ["", 0];
  try {
    const response = await fetch(url, { method: "POST", headers, body, signal });
    status = response.status;
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
    for (let chunk; !(chunk = await reader.read()).done;) {
      text += chunk.value;
      if (text.length <= RESPONSE_BYTES_MAX) continue;
      await reader.cancel();
      throw new Error(`the response exceeds ${RESPONSE_BYTES_MAX} bytes`);
    }
    return JSON.parse(text);
  } catch (error) {
    const cause = error instanceof SyntaxError ? `HTTP status ${status}: ${text.slice(0, 200)}` : error;
    throw new TransportError(`${method} at ${url} failed: ${cause}`);
  }
}
