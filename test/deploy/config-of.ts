/** Parses the flags and variables of a deployment with the member's own config loader. */
import { expect } from 'vitest';
import { loadConfig, type ServerConfig } from '../../server/config/config.ts';

/** Returns the config that a member would use. Fails the test on an ignored option, which a member only warns about. */
export function configOf(args: readonly string[], environment: Readonly<Record<string, string>>): ServerConfig {
  const loaded = loadConfig(args, environment);
  if (loaded.action !== 'run') throw new Error(`starts nothing: ${loaded.action}`);
  expect(loaded.warnings.filter((warning) => warning.includes('ignored'))).toEqual([]);
  return loaded.config;
}

export interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
}

/**
 * Returns the arguments and the environment of a container in the namespace `team`. As in Kubernetes, `$(NAME)` expands
 * only if the variable is defined earlier.
 */
export function startedAs(
  pod: string,
  container: { readonly args?: readonly string[]; readonly env: readonly Variable[] },
): [args: string[], environment: Record<string, string>] {
  const fields: Readonly<Record<string, string>> = { 'metadata.name': pod, 'metadata.namespace': 'team' };
  const environment: Record<string, string> = {};
  const expand = (text: string): string => text.replace(/\$\((\w+)\)/g, (all, name) => environment[name] ?? all);
  for (const { name, value, valueFrom } of container.env) {
    environment[name] = expand(value ?? fields[valueFrom?.fieldRef.fieldPath ?? ''] ?? '');
  }
  return [(container.args ?? []).map(expand), environment];
}
