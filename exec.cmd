@rem The npm scripts "start" and "cluster" use exec, so that signals reach Node.js and not the shell.
@rem cmd.exe has no exec and runs this file instead.
@%*
