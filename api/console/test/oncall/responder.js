// Reads the overview and weir status, as the person on call does.

/** @import { Page } from "playwright-core" */
/** @import { Deployment } from "./deployment.js" */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

/** @typedef {Record<"reason" | "summary" | "cause" | "next_step" | "command" | "statement", string>} Concern */
/** @typedef {{ reason: string, summary: RegExp, cause: RegExp, next_step: RegExp }} Expected */

const EXPLAINED_WITHIN_MS = 30_000;
/** A source keeps replicated WAL for a minute, and the scheduler distrusts a failed agent for a while. */
const RESOLVED_WITHIN_MS = 150_000;
export const POLL_MS = 500;

/**
 * Repeats a check until it passes, which must be before the deadline.
 * @template T
 * @param {number} deadline
 * @param {() => Promise<T>} check
 */
async function before(deadline, check) {
  let failure;
  while (Date.now() < deadline) {
    try {
      const result = await check();
      if (Date.now() <= deadline) return result;
    } catch (error) {
      failure = error;
    }
    await sleep(POLL_MS);
  }
  throw failure ?? new Error("the check passed only after its deadline");
}

/**
 * @param {Concern[]} concerns
 * @param {Expected} expected
 */
function find(concerns, { reason, summary, cause, next_step }) {
  const concern = concerns.find((candidate) => candidate.reason === reason);
  assert.ok(concern, `no ${reason} among ${JSON.stringify(concerns, null, 2)}`);
  assert.match(concern.summary, summary);
  assert.match(concern.cause, cause);
  assert.match(concern.next_step, next_step);
  return concern;
}

export class Responder {
  /**
   * @param {Deployment} deployment
   * @param {Page} page
   */
  constructor(deployment, page) {
    this.deployment = deployment;
    this.page = page;
  }

  /**
   * Opens the overview. The page is never reloaded, so it has to notice an incident by itself.
   * @param {string} server
   */
  async watch(server) {
    await this.page.goto(this.deployment.url(server));
    await this.expectHealthy();
  }

  /** Returns the output of weir status, whatever its exit code. */
  status(flags = "") {
    return this.deployment.shell(`weir status ${flags} || true`);
  }

  /** @returns {Promise<Concern[]>} */
  async #listed() {
    return JSON.parse(await this.status("-o json")).concerns;
  }

  /** @returns {Promise<Concern[]>} */
  #cards() {
    return this.page.locator("[data-concern]").evaluateAll((cards) =>
      cards.map((card) => {
        const part = (/** @type {string} */ name) => card.querySelector(`[data-part=${name}]`)?.textContent ?? "";
        return {
          reason: card.getAttribute("data-concern") ?? "",
          summary: part("summary"),
          cause: part("cause"),
          next_step: part("next-step"),
          command: part("command"),
          statement: part("statement"),
        };
      }),
    );
  }

  #headline() {
    return this.page.locator("[data-headline]").getAttribute("data-headline");
  }

  /**
   * Waits until a check passes, counting from now, and prints what is shown then.
   * @template T
   * @param {() => Promise<T>} check
   */
  async expectInTime(check) {
    const began = Date.now();
    try {
      return await before(began + EXPLAINED_WITHIN_MS, check);
    } finally {
      const shown = await this.page.locator("[data-headline], [data-concern], [data-copy]").allInnerTexts();
      console.log(`--- overview after ${((Date.now() - began) / 1000).toFixed(1)} s\n${shown.join("\n").replace(/\n+/g, "\n")}`);
      console.log(`--- weir status\n${await this.status()}`);
    }
  }

  /**
   * Waits until the overview and weir status explain an incident that has just begun, and returns the overview's card.
   * @param {Expected} expected
   */
  expectConcern(expected) {
    return this.expectInTime(async () => {
      const card = find(await this.#cards(), expected);
      assert.notEqual(await this.#headline(), "ok");
      const listed = find(await this.#listed(), expected);
      assert.equal(listed.statement ?? "", card.statement);
      const text = (await this.status()).replace(/\s+/g, " ");
      for (const part of [expected.summary, expected.cause, expected.next_step]) assert.match(text, part);
      return card;
    });
  }

  /**
   * Checks at every poll for some time that a concern is shown, and no other.
   * @param {Expected} expected
   * @param {number} durationMs
   */
  async expectSteady(expected, durationMs) {
    for (const end = Date.now() + durationMs; Date.now() < end; await sleep(POLL_MS)) {
      for (const concerns of [await this.#cards(), await this.#listed()]) assert.deepEqual(concerns, [find(concerns, expected)]);
    }
  }

  async assertNoConcern() {
    assert.deepEqual(await this.#cards(), []);
    assert.deepEqual(await this.#listed(), []);
    assert.equal(await this.#headline(), "ok");
  }

  async health() {
    return JSON.parse(await this.deployment.shell("weir changefeed get app -o json")).health;
  }

  expectHealthy() {
    return before(Date.now() + RESOLVED_WITHIN_MS, async () => {
      await this.assertNoConcern();
      assert.equal(await this.health(), "ok");
    });
  }
}
