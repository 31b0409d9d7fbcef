// Runs the commands that a page of the documentation shows.

import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import path from "node:path";
import { promisify } from "node:util";

import { ROOT } from "./harness.js";

/**
 * Returns the first code block of a page that contains `text`. Of a `console` block, it returns only the commands.
 * @param {string} page The name of a page in docs/operations
 * @param {string} text
 */
export function block(page, text) {
  const markdown = readFileSync(path.join(ROOT, "docs/operations", `${page}.md`), "utf8");
  const blocks = [...markdown.matchAll(/^```(\w+)\n(.*?)^```/gms)];
  const [, language, code] = blocks.find((it) => it[2]?.includes(text)) ?? [];
  if (!code) throw new Error(`${page}.md has no block with ${text}`);
  if (language !== "console") return code;
  const steps = [...code.matchAll(/^\$ ((?:.*\\\n)*.*)\n(error)?/gm)];
  return steps.map(([, command, isError]) => (isError ? `! ${command}` : command)).join("\n");
}

/**
 * Runs a script in the home directory, and returns all of its output.
 * @param {string} script
 * @param {Record<string, string>} env
 */
export async function shell(script, env) {
  const { stdout, stderr } = await promisify(execFile)("bash", ["-ec", script], { cwd: env.HOME, env });
  return stdout + stderr;
}
