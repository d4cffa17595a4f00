"""bash_kernel, with cells that Bash reads from a file. Text that is typed into its terminal is subject to completion,
history expansion and the cell's own programs, and a prompt cannot mark a cell's end, since the cell may change it."""
import os
import re
import secrets
import signal
import tempfile
from typing import Any

import pexpect  # type: ignore[import-not-found,import-untyped]
from bash_kernel.display import CONTENT_DATA_PREFIXES  # type: ignore[import-not-found]
from bash_kernel.kernel import BashKernel  # type: ignore[import-not-found]
from ipykernel.kernelapp import IPKernelApp  # type: ignore[import-not-found]

QUIET_SECONDS = 0.25  # after which an unfinished line is sent
# Bash then prints a mark, with the exit code, before each prompt. A cell that assigns PROMPT_COMMAND replaces only item 0.
MARKING = r"""{ PROMPT_COMMAND[99]='{ printf "\36%%s:%%s\n" %s $? >%s; PS0= PS1=; } 2>/dev/null'; } 2>/dev/null"""
MARK = re.compile(r"\x1e(cell[0-9a-f]{16}):(\d+)\r?\n")


class Kernel(BashKernel):
    def _start_bash(self) -> None:
        super()._start_bash()
        self.bashwrapper.run_command("set +o history; stty -onlcr")
        self._shell, self._unsent = self.bashwrapper.child, ""
        self._shell.delaybeforesend = None
        self._terminal = os.readlink(f"/proc/{self._shell.pid}/fd/0")

    def _send(self, text: str) -> None:
        for line in re.findall(r"[^\r\n]*(?:\r?\n|\r)|.+", text):
            if line.startswith(tuple(CONTENT_DATA_PREFIXES)):
                self.process_output(line)
            elif not self.silent:
                self.send_response(self.iopub_socket, "stream", {"name": "stdout", "text": line})

    def _type(self, line: str, mark: str) -> int:
        """Sends output until the mark, and returns its exit code. A late interrupt may have repeated an earlier mark."""
        self._shell.sendline(line)
        while True:
            while found := MARK.search(self._unsent):
                self._send(self._unsent[:found.start()])
                self._unsent = self._unsent[found.end():]
                if found[1] == mark:
                    return int(found[2])
            end = max(map(self._unsent.rfind, "\r\n")) + 1
            self._send(self._unsent[:end])
            self._unsent = self._unsent[end:]
            try:
                self._unsent += self._shell.read_nonblocking(1 << 16, QUIET_SECONDS)
            except pexpect.TIMEOUT:
                if "\x1e" not in self._unsent:
                    self._send(self._unsent)
                    self._unsent = ""

    def _run(self, code: str) -> tuple[str, str] | None:
        """Returns the name and value of its error."""
        mark, has_begun, is_interrupted = f"cell{secrets.token_hex(8)}", False, False

        def interrupt(*_: object) -> None:
            nonlocal is_interrupted
            is_interrupted = True
            if has_begun:  # Ctrl-C also discards the line that sets the mark
                self._shell.sendintr()
        signal.signal(signal.SIGINT, interrupt)  # ipykernel resets it after each request
        try:
            self._type(MARKING % (mark, self._terminal), mark)
            with tempfile.NamedTemporaryFile(dir=os.path.dirname(self.parent.connection_file), prefix="cell-") as file:
                file.write(os.fsencode(code))
                file.flush()
                has_begun = True
                status = 130 if is_interrupted else self._type(f"builtin . {file.name} </dev/null", mark)
        except pexpect.EOF:
            has_begun = False
            self._send(self._unsent)
            self._shell.close()
            status = self._shell.exitstatus
            cause = f"got signal {self._shell.signalstatus}" if status is None else f"exited with code {status}"
            self._start_bash()
            return "DeadKernelError", f"Bash {cause}. Its variables are lost, and a new shell replaces it"
        return ("KeyboardInterrupt" if is_interrupted else "", str(status)) if status else None

    def do_execute(self, code: str, silent: bool, *_: Any, **__: Any) -> dict[str, Any]:
        self.silent = silent
        error = ("ValueError", "a cell in Bash cannot contain NUL") if "\0" in code else self._run(code)
        outcome = {"status": "error", "ename": error[0], "evalue": error[1], "traceback": []} if error else {"status": "ok"}
        return {"execution_count": self.execution_count, **outcome}


if __name__ == "__main__":
    IPKernelApp.launch_instance(kernel_class=Kernel)
