// One mutation, from its dry run to its result.

/** @import * as api from "#api" */
/**
 * @typedef {object} Mutation
 * @property {(seenIndex: string) => api.Input<api.DryRunRequest>} dryRun
 * @property {number} [timeoutSeconds]
 * @property {(header: api.Input<api.RequestHeader>) => Promise<Applied>} send
 */
/** @typedef {{ header?: api.ResponseHeader, admission?: api.Admission }} Applied */

import { ApiError, asApiError, call } from "../data/client.js";
import { invalidate, sleep } from "../lib/frame.js";

/** The methods that the console calls, by their field in DryRunRequest. */
export const METHODS = /** @type {const} */ ({
  admitOperator: "Operators/AdmitOperator",
  cancelOperator: "Operators/CancelOperator",
  startDrain: "Nodes/StartDrain",
  clearDrain: "Nodes/ClearDrain",
  fenceNode: "Nodes/FenceNode",
  pauseChangefeed: "Changefeeds/PauseChangefeed",
  resumeChangefeed: "Changefeeds/ResumeChangefeed",
  createChangefeed: "Changefeeds/CreateChangefeed",
  removeChangefeed: "Changefeeds/RemoveChangefeed",
  setLagThreshold: "Monitoring/SetLagThreshold",
  scheduleVerification: "Verifications/ScheduleVerification",
  addTables: "Tables/AddTables",
  dropTables: "Tables/DropTables",
  changeShards: "Groups/ChangeShards",
  pauseGroup: "Groups/PauseGroup",
  resumeGroup: "Groups/ResumeGroup",
  cancelBarrier: "Groups/CancelBarrier",
  copyTables: "Tables/CopyTables",
  decideBarrier: "Barriers/DecideBarrier",
});
/** For requests that make an agent work at a database. */
export const AGENT_TIMEOUT_SECONDS = 60;
const ATTEMPTS = 3;
const RETRY_MS = 500;
const ELECTION_MS = 10_000;
/** Planning a split makes an agent read the source, so typing must not start a dry run for each character. */
const DEBOUNCE_MS = 200;

/**
 * Builds the dry run and the real call from the same request, so that they cannot differ.
 * @template {keyof typeof METHODS} K
 * @param {K} kind
 * @param {api.Input<api.DryRunRequest>[K]} request
 * @param {number} [timeoutSeconds]
 * @returns {Mutation}
 */
export function mutation(kind, request, timeoutSeconds) {
  /** @type {(typeof METHODS)[keyof typeof METHODS]} */
  const method = METHODS[kind];
  return {
    dryRun: (seenIndex) => ({ [kind]: { ...request, header: { seenIndex } } }),
    timeoutSeconds,
    send: (header) => call(method, { ...request, header }, timeoutSeconds),
  };
}

/**
 * Has an agent inspect a database. Only a call that the cluster could not take, as during an election, is repeated.
 * @template {"Sources/ListSourceTables" | "Changefeeds/CheckChangefeed"} M
 * @param {M} method
 * @param {api.Methods[M]["request"]} request
 */
export async function inspect(method, request) {
  for (const deadline = Date.now() + ELECTION_MS; ; await sleep(RETRY_MS)) {
    try {
      return await call(method, request, AGENT_TIMEOUT_SECONDS);
    } catch (error) {
      const { reason, facts } = asApiError(error);
      if (facts.class !== "not_proposed" || reason === "SOURCE_ERROR" || Date.now() > deadline) throw error;
    }
  }
}

export class Request {
  /** @type {"checking" | "blocked" | "ready" | "sending" | "rejected" | "interrupted" | "applied"} */
  state = "checking";
  /** @type {ApiError | undefined} Why the request is blocked, rejected or interrupted. */
  error;
  /** @type {Applied | undefined} */
  result;
  /** The log index that the dry run saw. */
  checkedAt = "";
  /** @type {string[]} What else the dry run has ended. */
  alsoEnds = [];
  /** An attempt may have been applied. */
  uncertain = false;
  /** Every attempt carries this header, so the request is applied at most once. With TLS, the certificate replaces `by`. */
  header = { requestId: crypto.randomUUID(), requestTimeMs: "0", by: "console", seenIndex: "0" };
  #mutation;
  #timer;

  /**
   * @param {Mutation} mutation
   * @param {string} seenIndex
   */
  constructor(mutation, seenIndex) {
    this.header.seenIndex = seenIndex;
    this.#mutation = mutation;
    this.#timer = setTimeout(() => this.#check(), DEBOUNCE_MS);
  }

  /** Cancels the dry run if it has not started. */
  discard() {
    clearTimeout(this.#timer);
  }

  async #check() {
    try {
      const { dryRun, timeoutSeconds } = this.#mutation;
      const { header, atIndex, verdict, alsoEnds } = await call("Explain/DryRun", dryRun(this.header.seenIndex), timeoutSeconds);
      this.alsoEnds = alsoEnds;
      this.checkedAt = atIndex;
      this.header.requestTimeMs = header?.logTimeMs ?? "0";
      if (!verdict?.accepted)
        throw new ApiError(verdict?.message ?? "", verdict?.reason, { ...verdict?.facts, class: "rejected" });
      this.state = "ready";
    } catch (error) {
      this.error = asApiError(error);
      this.state = "blocked";
    }
    invalidate();
  }

  /** Sends the request. After an interruption it may be called again. */
  async send() {
    if (this.state !== "ready" && this.state !== "interrupted") return;
    this.state = "sending";
    invalidate();
    for (let attempt = 1; this.state === "sending"; attempt++) {
      try {
        this.result = await this.#mutation.send(this.header);
        this.state = "applied";
      } catch (error) {
        this.error = asApiError(error);
        this.uncertain ||= this.error.uncertain;
        // If an earlier attempt may have been applied, REQUEST_TOO_OLD does not disprove that, so the outcome stays
        // unknown.
        if (this.error.final && !(this.uncertain && this.error.reason === "REQUEST_TOO_OLD")) this.state = "rejected";
        else if (attempt === ATTEMPTS) this.state = "interrupted";
        else await sleep(RETRY_MS);
      }
    }
    invalidate();
  }
}
