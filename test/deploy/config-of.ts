/** Parses the flags and variables of a deployment with the member's own config loader. */
import { expect } from 'vitest';
import { loadConfig, type ServerConfig } from '../../server/config/config.js';

/** Returns the config that a member would use. Fails the test on an ignored option, which a member only warns about. */
export function configOf(args: readonly string[], environment: Readonly<Record<string, string>>): ServerConfig {
  const loaded = loadConfig(args, environment);
  if (loaded.action !== 'run') throw new Error(`starts nothing: ${loaded.action}`);
  expect(loaded.warnings.filter((warning) => warning.includes('ignored'))).toEqual([]);
  return loaded.config;
}
