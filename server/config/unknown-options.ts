/** Warns of unknown options of `createConfig` and `startServer`, and rejects a misspelled data directory. */
import leven from 'leven';
import { suggestion } from './nearest-name.js';

/** Limits the option names that this process remembers and warns about, because they are user input. */
const WARNED_NAMES_MAX = 100;
/** The edit distance up to which a name counts as a misspelling of the data directory option. */
const TYPOS_MAX = 2;

const warned = new Set<string>();

/**
 * Emits one process warning per name in `given` that is not `known`. Returns a problem instead for an option that names
 * a data directory other than `dataDir`, the one in effect, because ignoring that option would lose data.
 */
export function checkOptionNames(
  method: string,
  given: object,
  known: readonly string[],
  dataDir: unknown,
): readonly string[] {
  const problems: string[] = [];
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined || known.includes(name)) continue;
    const hint = suggestion(name, known);
    if (meansDataDir(name) && value !== dataDir) problems.push(`${name} is unknown${hint}`);
    else if (!warned.has(name) && warned.size < WARNED_NAMES_MAX) {
      warned.add(name);
      process.emitWarning(`${method} ignores ${JSON.stringify(name)}${hint}`, 'QuorateWarning');
    }
  }
  return problems;
}

function meansDataDir(name: string): boolean {
  const letters = name.toLowerCase().replaceAll(/[^a-z]/g, '');
  return ['datadir', 'datadirectory', 'datapath'].some((spelling) => leven(letters, spelling) <= TYPOS_MAX);
}
