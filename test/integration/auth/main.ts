/** Runs the authorization matrix as a program: `main.ts SEED CASES`. Prints the first mismatch and exits with 1. */
import { Matrix } from './matrix.ts';

const [seed = 1, cases = 2_000] = process.argv.slice(2).map(Number);
const matrix = new Matrix(seed, (mismatch) => {
  console.log(mismatch);
  process.exit(1);
});
// The mutation tests bundle this file as a script, which cannot have a top-level `await`.
void matrix.run(cases);
