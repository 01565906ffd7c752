/** The Vitest configuration of `run-test.ts`. It applies the mutant in QUORATE_MUTANT, if any, while modules load. */
import { defineConfig } from 'vitest/config';
import base from '../../../../vitest.config.ts';
import { editsOf } from './run-mutant.ts';

const mutant = process.env['QUORATE_MUTANT'];
const edits = mutant === undefined ? undefined : editsOf(JSON.parse(mutant));
const { projects: _projects, ...test } = base.test ?? {};

export default defineConfig({
  ...base,
  plugins: [{ name: 'mutant', enforce: 'pre', transform: (code, path) => edits?.get(path)?.(code) }],
  // A cached module would hide the mutant, or carry it into a later run.
  test: { ...test, fsModuleCache: false, reporters: [['json', { stdout: true }]] },
});
