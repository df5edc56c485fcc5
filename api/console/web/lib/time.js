// Reads and writes times of day, in the browser's time zone.

/** @type {Record<string, number>} */
const UNITS = { s: 1000, m: 60_000, min: 60_000, h: 3_600_000, d: 86_400_000 };
const days = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });

export const TIME_ZONE = days.resolvedOptions().timeZone;

/** @param {number | string} unixMs */
export const timeOfDay = (unixMs) => new Date(Number(unixMs)).toTimeString().slice(0, 8);

/** @param {number | string} unixMs */
export function dayOf(unixMs) {
  const day = new Date(Number(unixMs)).toDateString();
  const reference = new Date();
  if (day === reference.toDateString()) return "today";
  reference.setDate(reference.getDate() - 1);
  return day === reference.toDateString() ? "yesterday" : days.format(Number(unixMs));
}

/**
 * Formats a time, with its day unless that is today.
 * @param {number | string} unixMs
 */
export const moment = (unixMs) => `${dayOf(unixMs)} ${timeOfDay(unixMs)}`.replace("today ", "");

/**
 * Returns the milliseconds of a duration such as 30s, 5 min or 1.5h, or undefined if the text is none.
 * @param {string} text
 */
export function parseDuration(text) {
  const [, amount, unit = ""] = /^(\d{1,6}(?:\.\d+)?) ?(s|m|min|h|d)$/.exec(text.trim()) ?? [];
  return UNITS[unit] && Math.round(Number(amount) * UNITS[unit]);
}

/**
 * Returns the Unix milliseconds of "03:10", "03:10 yesterday", "2026-03-01 03:10", "2h ago" or an RFC 3339 time, or undefined.
 * A time without a day is its latest occurrence.
 * @param {string} input
 */
export function parseTime(input, now = Date.now()) {
  const text = input.trim().toLowerCase();
  const age = parseDuration(text.replace(/ ago$/, ""));
  if (age !== undefined) return now - age;
  if (/^\d{4}-\d\d-\d\dt/.test(text)) return Date.parse(text.toUpperCase()) || undefined;
  const [clock, hours, minutes, seconds = 0] = /\b([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?\b/.exec(text) ?? [];
  if (!clock) return undefined;
  const day = text
    .replace(clock, "")
    .replace(/,|\bat\b/g, "")
    .trim();
  const dated = /^\d{4}-\d\d-\d\d$/.test(day);
  if (!dated && !["", "today", "yesterday"].includes(day)) return undefined;
  const date = new Date(dated ? `${day}T12:00` : now);
  if (dated && date.getDate() !== Number(day.slice(-2))) return undefined;
  const daysAgo = (/** @type {number} */ n) =>
    new Date(date.getFullYear(), date.getMonth(), date.getDate() - n, Number(hours), Number(minutes), Number(seconds)).getTime();
  return daysAgo(day === "yesterday" || (day === "" && daysAgo(0) > now) ? 1 : 0);
}
