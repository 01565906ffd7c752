/**
 * Classifies the environment variables that set no option. Other programs share the environment, so an unknown variable
 * is an error only if ignoring it may leave the member open or without its data.
 */
import leven from 'leven';
import { suggestion } from './nearest-name.ts';

type Variables = Readonly<Record<string, string | undefined>>;

/** The edit distance up to which a name counts as a misspelling. */
const TYPOS_MAX = 2;
const SECURITY_WORD = /PASSWORD|CERT|CA_FILE|CRL|TLS|AUTH/i;
/** The variables that locate the data or the other settings. */
const LOCATIONS = ['QUORATE_DATA_DIR', 'QUORATE_CONFIG_FILE'];
/** Removed variables with their successors. A member that ignored one could bootstrap a cluster of another size. */
const REMOVED_VARIABLES = new Map([['QUORATE_FOUNDING_SIZE', 'QUORATE_BOOTSTRAP_SIZE']]);

/** Variables of the SDK and quoratectl, which a member ignores without a warning. */
const CLIENT_VARIABLES = ['CONTEXT', 'ENDPOINTS', 'OUTPUT', 'PASSWORD', 'PASSWORD_FILE', 'TIMEOUT', 'USER'].map(
  (name) => `QUORATE_${name}`,
);

/** Without QUORATE_ENDPOINTS these cause a warning: the operator may expect them to enable TLS on the member. */
const CLIENT_TLS_VARIABLES = ['QUORATE_CACERT', 'QUORATE_CERT', 'QUORATE_KEY'];

/** The names that Kubernetes derives from that of a Service. */
const SERVICE_VARIABLE = /_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?)?)$/;

export function isServiceVariable(name: string): boolean {
  return SERVICE_VARIABLE.test(name);
}

/** Checks the QUORATE_* variables that have a value and are not `known`. */
export function checkOwnVariables(
  environment: Variables,
  known: readonly string[],
): { readonly problems: readonly string[]; readonly warnings: readonly string[] } {
  const harmless = [...known, ...CLIENT_VARIABLES, ...(environment['QUORATE_ENDPOINTS'] ? CLIENT_TLS_VARIABLES : [])];
  const essential = known.filter((name) => SECURITY_WORD.test(name) || LOCATIONS.includes(name));
  const problems: string[] = [];
  const warnings: string[] = [];
  for (const [name, value = ''] of Object.entries(environment)) {
    if (!/^QUORATE_/i.test(name) || value === '' || harmless.includes(name) || isServiceVariable(name)) continue;
    const isSecuritySetting = SECURITY_WORD.test(name) && !CLIENT_TLS_VARIABLES.includes(name);
    const successor = REMOVED_VARIABLES.get(name);
    if (successor !== undefined) problems.push(`${name} was removed: set ${successor} instead`);
    else if (isSecuritySetting || misspells(name, essential, environment)) problems.push(refusedVariable(name, known));
    else warnings.push(ignoredVariable(name, known));
  }
  return { problems, warnings };
}

/** Returns whether `name` is a misspelling of one of the `intended` variables that is not set. */
export function misspells(name: string, intended: readonly string[], environment: Variables): boolean {
  const spelling = name.toUpperCase().replace(/_DIRECTORY$/, '_DIR');
  return intended.some((other) => !environment[other] && leven(spelling, other) <= TYPOS_MAX);
}

export function refusedVariable(name: string, known: readonly string[]): string {
  return `${name} is not a known environment variable${suggestion(name, known)}: correct its name, or unset it`;
}

export function ignoredVariable(name: string, known: readonly string[]): string {
  return `${name} is not a known environment variable${suggestion(name, known)}: ignored`;
}
