// Calls the HTTP API of the server that served the page. docs/reference/http.md describes the conventions.

/** @import * as api from "#api" */
/** @typedef {keyof api.Methods} Method */
/** @typedef {{ message?: string, details?: { reason?: string, metadata?: Record<string, string> }[] }} Status */

/** The server sends a watch at least one message every 4 s, so a longer silence means a dead connection. */
const WATCH_SILENCE_MS = 10_000;

export class ApiError extends Error {
  /**
   * @param {string} message
   * @param {string} reason A reason code; empty if the server did not respond.
   * @param {Record<string, string>} facts
   */
  constructor(message, reason = "", facts = {}) {
    super(message);
    this.reason = reason;
    this.facts = facts;
  }

  /** The request failed for good and was not applied. */
  get final() {
    return this.facts.class === "rejected" || this.facts.class === "invalid";
  }

  /** The request may have been applied. */
  get uncertain() {
    return !this.final && this.facts.class !== "not_proposed" && this.reason !== "SOURCE_ERROR";
  }
}

/** @param {unknown} error */
export function asApiError(error) {
  return error instanceof ApiError ? error : new ApiError(`the server did not respond (${error})`);
}

/** @param {Status} status */
function fromStatus({ message = "the server sent an invalid response", details = [] }) {
  return new ApiError(message, details[0]?.reason, details[0]?.metadata);
}

/**
 * @param {Method} method
 * @param {unknown} request
 * @param {AbortSignal} signal
 * @param {Record<string, string>} [headers]
 */
async function post(method, request, signal, headers) {
  const response = await fetch(`weir.v1.${method}`, {
    method: "POST",
    headers: { "Content-Type": "application/json", ...headers },
    body: JSON.stringify(request),
    signal,
  });
  if (!response.ok) throw fromStatus(await response.json());
  return response;
}

/**
 * Calls a unary method once. It throws only ApiError.
 * @template {Method} M
 * @param {M} method
 * @param {api.Methods[M]["request"]} request
 * @returns {Promise<api.Methods[M]["response"]>}
 */
export async function call(method, request, timeoutSeconds = 10) {
  // Wait longer than the server's own deadline, because the server's error says more than a local timeout.
  const signal = AbortSignal.timeout((timeoutSeconds + 5) * 1000);
  try {
    return await (await post(method, request, signal, { "Grpc-Timeout": `${timeoutSeconds}S` })).json();
  } catch (error) {
    throw asApiError(error);
  }
}

/**
 * Yields the responses of a watch until it fails or is aborted.
 * @param {api.Input<api.WatchRequest>} request
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<api.WatchResponse>}
 */
export async function* watch(request, signal) {
  const own = new AbortController();
  const expire = () => setTimeout(() => own.abort(), WATCH_SILENCE_MS);
  let timer = expire();
  try {
    const { body } = await post("Changes/Watch", request, AbortSignal.any([signal, own.signal]));
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    let partial = "";
    for (let chunk = await reader?.read(); chunk?.value; chunk = await reader?.read()) {
      clearTimeout(timer);
      timer = expire();
      const lines = chunk.value.split("\n");
      lines[0] = partial + lines[0];
      partial = lines.pop() ?? "";
      for (const line of lines) {
        const { result, error } = JSON.parse(line);
        if (error) throw fromStatus(error);
        yield result;
      }
    }
    throw new ApiError("the server closed the watch");
  } finally {
    clearTimeout(timer);
    own.abort();
  }
}
