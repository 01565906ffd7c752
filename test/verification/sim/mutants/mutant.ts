import type { Focus } from './focus.ts';

/** A deliberate bug, used to verify that the simulator catches it. */
export interface Mutant {
  readonly name: string;
  /** One sentence on what the bug breaks, and on any other safeguards that the mutant must remove to expose it. */
  readonly hazard: string;
  readonly replacements: readonly Replacement[];
  /** The runs that can expose the bug. Default: the focus of its group in mutants.ts. */
  readonly focus?: Focus;
  /** The test that catches the bug. It runs instead of the simulator. */
  readonly test?: CatchingTest;
}

export type FocusedMutant = Mutant & { readonly focus: Focus };

export interface CatchingTest {
  /** A Vitest file, relative to the repository root. It must run the mutated code in its own process. */
  readonly file: string;
  /** A part of the test's title, without special characters of regular expressions. */
  readonly title: string;
}

export interface Replacement {
  /** A path relative to server/, or a path that starts with client/, common/ or ctl/. */
  readonly file: string;
  /** The text to replace. It must occur exactly once in the file. */
  readonly find: string;
  readonly replace: string;
}

/** Returns the file's path relative to the repository root. */
export function pathOf({ file }: Replacement): string {
  return /^(client|common|ctl)\//.test(file) ? file : `server/${file}`;
}

/** Returns `text` with the replacement applied. Throws unless the text to replace occurs exactly once. */
export function applied(mutant: Mutant, replacement: Replacement, text: string): string {
  const { find, replace } = replacement;
  const places = text.split(find).length - 1;
  if (places === 1) return text.replace(find, () => replace);
  throw new Error(`mutant "${mutant.name}": its text occurs ${places} times in ${pathOf(replacement)}:\n${find}`);
}
