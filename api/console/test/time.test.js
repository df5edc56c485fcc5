import assert from "node:assert/strict";
import { it } from "node:test";
import { parseTime } from "../web/lib/time.js";

process.env.TZ = "Europe/Berlin";
/** Summer time began that morning, so yesterday's 03:10 is 23 hours before today's. */
const now = Date.parse("2026-03-29T09:00+02:00");

it("reads times in the user's zone", () => {
  const cases = {
    "03:10": "2026-03-29T03:10+02:00",
    "03:10 yesterday": "2026-03-28T03:10+01:00",
    " Yesterday at 3:10:07": "2026-03-28T03:10:07+01:00",
    "23:50": "2026-03-28T23:50+01:00",
    "2026-03-01 03:10": "2026-03-01T03:10+01:00",
    "2026-03-01T03:10:00Z": "2026-03-01T04:10+01:00",
    now: "2026-03-29T09:00+02:00",
    "5 minutes ago": "2026-03-29T08:55+02:00",
    "Mar 1 03:10:07": "2026-03-01T03:10:07+01:00",
    "Dec 24 03:10:07": "2025-12-24T03:10:07+01:00",
    "03:10:07 GMT+2": "2026-03-29T03:10:07+02:00",
    "1.5h ago": "2026-03-29T07:30+02:00",
  };
  for (const [text, time] of Object.entries(cases)) assert.equal(parseTime(text, now), Date.parse(time), text);
});

it("rejects a time instead of guessing", () => {
  for (const text of ["", "24:10", "3:10 pm", "03:10 monday", "03:10 UTC", "2026-02-30 03:10", "5"])
    assert.equal(parseTime(text, now), undefined, text);
});
