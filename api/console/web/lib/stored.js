// Reads the one line in which the cluster stores a failure. internal/base/advice/stored.go defines its labels.

/** @param {string} line */
export function parseStored(line) {
  const [, problem = line, nextStep] = /^(.*) Next step: (.*)$/s.exec(line) ?? [];
  const [, summary = problem, cause] = /^(.*?) Cause: (.*)$/s.exec(problem) ?? [];
  return { problem, summary, cause, nextStep };
}
