/** `quoratectl __complete WORDS`, which shells run when Tab is pressed. It ignores errors and has a short timeout. */
import { nextWords } from './arguments/complete.ts';
import { guessCommandLine, parsedOptions } from './arguments/command-line.ts';
import type { Candidate } from './inspect/names.ts';
import type { Host } from './core/host.ts';
import { oneLine } from '../common/control-characters.ts';
import { contextsFile, maskSecrets, readContexts } from './settings/contexts.ts';
import { settingsFrom } from './settings/settings.ts';
import type { CommandSpec } from './spec/spec.ts';

/** Timeout for fetching names from the cluster. */
const NAMES_MS = 300;
const NAMES_MAX = 1_000;

export async function complete(host: Host, commands: readonly CommandSpec[]): Promise<void> {
  const words = host.args.slice(1, -1);
  const typed = host.args.at(-1) ?? '';
  const { candidates, names } = nextWords(words, typed, commands);
  const found = names === undefined ? [] : await liveNames(host, commands, names, words, typed).catch(() => []);
  const offers = [...candidates, ...found].filter(({ word }) => {
    // Names with control characters are not offered, because they cannot be displayed faithfully.
    return word.startsWith(typed) && word !== '' && oneLine(word) === word;
  });
  const lines = offers.slice(0, NAMES_MAX).map(({ word, meaning }) => `${word}\t${oneLine(meaning)}\n`);
  await host.print(lines.join(''));
}

async function liveNames(
  host: Host,
  commands: readonly CommandSpec[],
  what: string,
  words: readonly string[],
  typed: string,
): Promise<readonly Candidate[]> {
  const { environment } = host;
  const contexts = await readContexts(contextsFile(environment));
  if (what === 'CONTEXT') {
    return [...contexts.byName].map(([word, { endpoints = '' }]) => ({
      word,
      meaning: maskSecrets('endpoints', endpoints),
    }));
  }
  const line = guessCommandLine(words, commands);
  const opts = parsedOptions(line);
  const settings = settingsFrom({ opts, environment, contexts });
  const ending = new AbortController();
  const [{ Cluster }, { fetchCompletions }] = await Promise.all([
    import('./inspect/cluster.ts'),
    import('./inspect/names.ts'),
  ]);
  const namespace = line.command?.isNamespaced === true ? opts.text('namespace') : undefined;
  // Completion must never prompt for a password.
  const cluster = await Cluster.open(settings, { ...host, isInputTerminal: false }, ending.signal, namespace);
  const timer = setTimeout(() => ending.abort(new Error('late')), NAMES_MS);
  try {
    return await fetchCompletions(cluster, what, typed, line.args);
  } finally {
    clearTimeout(timer);
    await cluster.close();
  }
}
