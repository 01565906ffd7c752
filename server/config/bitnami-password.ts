/** Reads the variables with which Bitnami's etcd image enables authentication. No message contains the password. */
import { messageOf } from '../lib/quorate-error.ts';
import { PASSWORD_BYTES_MAX, readRootPassword } from './root-password.ts';

const FILE_VARIABLE = 'ETCD_ROOT_PASSWORD_FILE';
/** The first variable that is set wins, as in Bitnami's image. */
export const PASSWORD_VARIABLES: readonly string[] = [FILE_VARIABLE, 'ETCD_ROOT_PASSWORD'];

export interface BitnamiPassword {
  /** Returns the password, or throws an Error if it is unusable. Absent if no variable applies. */
  readonly read?: () => string;
  /** The variable that `read` uses. */
  readonly source?: string;
  /** Why a cluster cannot be bootstrapped with these variables. */
  readonly problem?: string;
  readonly warnings: readonly string[];
}

/** `ownFile` is the value of `--initial-root-password-file`, which overrides the variables. */
export function bitnamiPassword(
  environment: Readonly<Record<string, string | undefined>>,
  ownFile = '',
): BitnamiPassword {
  const variables = PASSWORD_VARIABLES.filter((name) => (environment[name] ?? '') !== '');
  const [source, ...unused] = ownFile === '' ? variables : ['--initial-root-password-file', ...variables];
  const warnings = unused.map((name) => `${name} is ignored, because ${source} is set`);
  if (source === undefined && /^(no|false|0)$/i.test(environment['ALLOW_NONE_AUTHENTICATION'] ?? '')) {
    const advice = 'set ETCD_ROOT_PASSWORD or --initial-root-password-file, or unset ALLOW_NONE_AUTHENTICATION';
    return { warnings, problem: `ALLOW_NONE_AUTHENTICATION forbids a cluster without a root password: ${advice}` };
  }
  if (source === undefined || ownFile !== '') return { warnings };

  const value = environment[source] ?? '';
  const read = (): string => (source === FILE_VARIABLE ? readRootPassword(value) : checkedPassword(value));
  try {
    read();
    return { read, source, warnings };
  } catch (error) {
    return { read, source, warnings, problem: `${source}: ${messageOf(error)}` };
  }
}

function checkedPassword(password: string): string {
  const bytes = Buffer.byteLength(password);
  if (bytes > PASSWORD_BYTES_MAX) throw new Error(`the password has ${bytes} bytes, at most ${PASSWORD_BYTES_MAX}`);
  return password;
}
