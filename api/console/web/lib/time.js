// Reads and writes times of day, in the browser's time zone.

/** @type {Record<string, number>} */
const UNITS = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const MONTHS = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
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
 * Returns the milliseconds of a duration such as 30s, 5 minutes or 1.5h, or undefined if the text is none.
 * @param {string} text
 */
export function parseDuration(text) {
  const [, amount, word = ""] = /^(\d{1,6}(?:\.\d+)?) ?([smhd]|(?:sec|second|min|minute|hour|day)s?)$/.exec(text.trim()) ?? [];
  const unit = UNITS[word.charAt(0)];
  return unit && Math.round(Number(amount) * unit);
}

/** @param {number} now Another zone's name is left in the text, which is then rejected. */
function zoneName(now) {
  const parts = new Intl.DateTimeFormat("en", { timeStyle: "long" }).formatToParts(now);
  return parts.find(({ type }) => type === "timeZoneName")?.value.toLowerCase() ?? "";
}

/**
 * Turns a day such as "mar 1" into "2026-03-01", and leaves other text as it is.
 * @param {string} day
 * @param {number} now
 */
function withYear(day, now) {
  const [, name = "", number = ""] = /^([a-z]{3}) (\d\d?)$/.exec(day) ?? [];
  const [month, year] = [MONTHS.indexOf(name), new Date(now).getFullYear()];
  if (month < 0) return day;
  const isAhead = new Date(year, month, Number(number)).getTime() > now;
  return `${isAhead ? year - 1 : year}-${String(month + 1).padStart(2, "0")}-${number.padStart(2, "0")}`;
}

/**
 * Returns the Unix milliseconds of "03:10", "03:10 yesterday", "2026-03-01 03:10", "2h ago", "now", an RFC 3339 time or any
 * time that the console prints, or undefined. A time without a day or a year is its latest occurrence.
 * @param {string} input
 */
export function parseTime(input, now = Date.now()) {
  const text = input.trim().toLowerCase();
  const age = text === "now" ? 0 : parseDuration(text.replace(/ ago$/, ""));
  if (age !== undefined) return now - age;
  if (/^\d{4}-\d\d-\d\dt/.test(text)) return Date.parse(text.toUpperCase()) || undefined;
  const [clock, hours, minutes, seconds = 0] = /\b([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?\b/.exec(text) ?? [];
  if (!clock) return undefined;
  const rest = text
    .replace(clock, "")
    .replace(/,|\bat\b/g, "")
    .replace(zoneName(now), "")
    .trim();
  const day = withYear(rest, now);
  const dated = /^\d{4}-\d\d-\d\d$/.test(day);
  if (!dated && !["", "today", "yesterday"].includes(day)) return undefined;
  const date = new Date(dated ? `${day}T12:00` : now);
  if (dated && date.getDate() !== Number(day.slice(-2))) return undefined;
  const daysAgo = (/** @type {number} */ n) =>
    new Date(date.getFullYear(), date.getMonth(), date.getDate() - n, Number(hours), Number(minutes), Number(seconds)).getTime();
  return daysAgo(day === "yesterday" || (day === "" && daysAgo(0) > now) ? 1 : 0);
}
