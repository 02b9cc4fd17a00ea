/** Error types. Callers match the class and `reason`, never the message. */

/** Base class of all errors of this library. */
export class PyralogError extends Error {
  constructor(
    /** Machine-readable cause. */
    readonly reason: string,
    message: string,
    /** True if the same request may succeed later. */
    readonly retryable = false,
  ) {
    super(message);
    this.name = new.target.name;
  }
}

/** Error for bytes, text or a value that is not valid for its type. */
export class CodecError extends PyralogError {
  constructor(message: string) {
    super("malformed", message);
  }
}

/** Error for a request without a response. The node may have processed it. */
export class TransportError extends PyralogError {
  constructor(message: string) {
    super("transport", message, true);
  }
}

/** Error response of a node. */
export class RpcError extends PyralogError {
  readonly code: number;
  /** Details that depend on the reason, such as `next_nonce`. */
  readonly data: Record<string, unknown>;

  constructor(error: { code: number; message: string; data?: Record<string, unknown> }) {
    const data = error.data ?? {};
    const isBusy = error.code === SERVER_BUSY;
    // The fields are untrusted JSON, and converting an object to a string can throw.
    const reason = typeof data.reason === "string" ? data.reason : isBusy ? "server_busy" : "unknown";
    const message = typeof error.message === "string" ? error.message : "the node returned an error without a message";
    super(reason, message, isBusy || data.retryable === true);
    this.code = typeof error.code === "number" ? error.code : 0;
    this.data = data;
  }
}

/** JSON-RPC code for too many concurrent requests; it has no `data`. */
const SERVER_BUSY = -32009;

/** Error for a transaction that would fail, or that is not in a block. */
export class TransactionError extends PyralogError {}

/** Error for a proof or response that is not trustworthy. */
export class VerificationError extends PyralogError {}

/** Error for two nodes that prove conflicting headers. Stop, and report it with the CLI. */
export class DivergenceError extends VerificationError {
  constructor(
    readonly height: bigint,
    /** Index of the witness. */
    readonly witness: number,
  ) {
    super(
      "diverged",
      `the node and witness ${witness} prove conflicting headers for height ${height}; ` +
        "at least a third of the trusted validators is faulty",
    );
  }
}

/** Throws a {@link VerificationError} unless a condition holds. */
export function ensure(condition: unknown, reason: string, message: string): asserts condition {
  if (!condition) throw new VerificationError(reason, message);
}
