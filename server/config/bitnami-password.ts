/** Reads the variables with which Bitnami's etcd image enables authentication. No message contains the password. */
import { messageOf } from '../lib/quorate-error.ts';
import { PASSWORD_BYTES_MAX, readRootPassword } from './root-password.ts';

const FILE_VARIABLE = 'ETCD_ROOT_PASSWORD_FILE';
/** The first variable that is set wins, as in Bitnami's image. */
export const PASSWORD_VARIABLES: readonly string[] = [FILE_VARIABLE, 'ETCD_ROOT_PASSWORD'];

type Environment = Readonly<Record<string, string | undefined>>;

export interface BitnamiPassword {
  /** Returns the password, or throws an Error if it is unusable. Absent if no variable applies. */
  readonly read?: () => string;
  /** The variable that `read` uses. */
  readonly source?: string;
  /** Why a cluster cannot be bootstrapped with these variables. */
  readonly problem?: string | undefined;
  readonly warnings: readonly string[];
}

/**
 * `ownFile` is the value of `--initial-root-password-file`, which overrides the variables. `emptySource` is the variable or
 * config key that gives that option an empty value.
 */
export function bitnamiPassword(environment: Environment, ownFile: string, emptySource?: string): BitnamiPassword {
  const variables = PASSWORD_VARIABLES.filter((name) => (environment[name] ?? '') !== '');
  const [source, ...unused] = ownFile === '' ? variables : ['--initial-root-password-file', ...variables];
  const warnings = unused.map((name) => `${name} is ignored, because ${source} is set`);
  if (source === undefined) return { warnings, problem: noPasswordProblem(environment, emptySource) };
  if (ownFile !== '') return { warnings };

  const value = environment[source] ?? '';
  const read = (): string => (source === FILE_VARIABLE ? readRootPassword(value) : checkedPassword(value));
  try {
    read();
    return { read, source, warnings };
  } catch (error) {
    return { read, source, warnings, problem: `${source}: ${messageOf(error)}` };
  }
}

/** Returns why no cluster may be bootstrapped without a password. An empty setting usually comes from a template's unset variable. */
function noPasswordProblem(environment: Environment, emptySource: string | undefined): string | undefined {
  const allowsNone = environment['ALLOW_NONE_AUTHENTICATION'] ?? '';
  if (/^(yes|true|1)$/i.test(allowsNone)) return undefined;
  if (/^(no|false|0)$/i.test(allowsNone)) {
    const advice = 'set ETCD_ROOT_PASSWORD or --initial-root-password-file, or unset ALLOW_NONE_AUTHENTICATION';
    return `ALLOW_NONE_AUTHENTICATION forbids a cluster without a root password: ${advice}`;
  }
  const empty = emptySource ?? PASSWORD_VARIABLES.find((name) => environment[name] === '');
  if (empty === undefined) return undefined;
  return `${empty} is empty: give it a value. To run without a root password, remove it or set ALLOW_NONE_AUTHENTICATION=yes`;
}

function checkedPassword(password: string): string {
  const bytes = Buffer.byteLength(password);
  if (bytes > PASSWORD_BYTES_MAX) throw new Error(`the password has ${bytes} bytes, at most ${PASSWORD_BYTES_MAX}`);
  return password;
}
