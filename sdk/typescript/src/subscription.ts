/**
 * Subscriptions over WebSocket that resume after a disconnect.
 *
 * Invariant: a new connection starts only after the consumer has taken all notifications of the old
 * one, so its parameters name the last item delivered. A WebSocket has no backpressure; a full queue
 * closes it instead.
 */

import { CodecError, PyralogError, TransportError } from "./errors.js";
import { encodeRequest, REQUEST_TIMEOUT_MS, sleep, type TransportOptions, unwrap } from "./transport.js";

/** Too low: a slow consumer reconnects often. Too high: it uses much memory. */
const QUEUED_COUNT_MAX = 1_024;
const QUEUED_BYTES_MAX = 16 * 1024 * 1024;
/** Maximum length of a notification: the default response limit of a node. Browsers cannot enforce it. */
const MESSAGE_BYTES_MAX = 16 * 1024 * 1024;
/** Consecutive failed connections until a stream throws: about five minutes. */
const RECONNECT_COUNT_MAX = 150;
const RECONNECT_DELAY_MS = { min: 50, max: 2_000 };

export interface StreamOptions<Position> {
  /** Position of the last item that the caller has processed. */
  after?: Position;
  /** Ends the stream. */
  signal?: AbortSignal;
}

interface Options extends TransportOptions {
  signal?: AbortSignal;
  /** Set if notifications are regular. Silence then replaces the connection: browsers cannot send pings. */
  isRegular?: boolean;
}

/** Yields the notifications of a subscription, except `ended`. `params` is called for each connection. */
export async function* subscribe(url: string, method: string, params: () => unknown[], options: Options) {
  for (let failures = 0; !options.signal?.aborted; failures++) {
    try {
      for await (const message of connect(url, encodeRequest(method, params()), options)) {
        if (!message?.method) {
          unwrap(message);
          failures = 0;
          continue;
        }
        const item = message.params?.result;
        if (!item || item.ended) break;
        yield item;
      }
    } catch (error) {
      if (!(error instanceof PyralogError && error.retryable) || failures >= RECONNECT_COUNT_MAX) throw error;
    }
    await sleep(Math.min(RECONNECT_DELAY_MS.min * 2 ** failures, RECONNECT_DELAY_MS.max));
  }
}

async function* connect(url: string, request: string, { signal, ...options }: Options): AsyncGenerator<any> {
  const Socket: NonNullable<Options["WebSocket"]> = options.WebSocket ?? (await import("#websocket")).default;
  const socket: WebSocket = new Socket(url.replace(/^http/, "ws"), [], { maxPayload: MESSAGE_BYTES_MAX });
  const queue: string[] = [];
  let queuedBytes = 0;
  let isClosed = false;
  let wake = () => {};
  const close = () => {
    if (!isClosed) socket.close();
    isClosed = true;
    wake();
  };
  const startTimeout = () => setTimeout(close, options.requestTimeoutMs ?? REQUEST_TIMEOUT_MS);
  let timeout = startTimeout();
  socket.onopen = () => socket.send(request);
  socket.onerror = socket.onclose = close;
  socket.onmessage = ({ data }) => {
    if (isClosed) return;
    clearTimeout(timeout);
    if (options.isRegular) timeout = startTimeout();
    const text = String(data);
    queuedBytes += stringBytes(text);
    if (queue.push(text) >= QUEUED_COUNT_MAX || queuedBytes >= QUEUED_BYTES_MAX) close();
    wake();
  };
  signal?.addEventListener("abort", close);
  try {
    while (!signal?.aborted) {
      if (queue.length > 0) {
        queuedBytes -= stringBytes(queue[0]);
        yield parse(queue.shift()!);
      } else if (isClosed) throw new TransportError(`the WebSocket to ${url} has closed`);
      else await new Promise<void>((resolve) => (wake = resolve));
    }
  } finally {
    clearTimeout(timeout);
    signal?.removeEventListener("abort", close);
    close();
  }
}

/** Returns the memory that a string may use: two bytes for each UTF-16 code unit. */
function stringBytes(text: string): number {
  return 2 * text.length;
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new CodecError("the notification is not JSON");
  }
}
