"""Cells run what was sent, and report what happened. Each check gets new contexts, in a sandbox with the variable A."""
import functools

import cocoon_sandbox
from cases_envd import raised
from cocoon_sandbox._deadline import in_background

from cases import PATIENCE, expect, expect_in
from cluster import Mismatch, wait

SCRIPT = "all:\n\techo hi!!\x03\x04\x15\x1b[A\r\n" + "é" * 5000 + "\n"


def outcome(cell):
    return cell.stdout, cell.error and (cell.error.name, cell.error.value)


def interrupted(box, run, code):
    """The code prints something once it has begun."""
    heard = []
    running = in_background(lambda: run(code, on_stdout=heard.append))
    wait("the cell has begun", PATIENCE, lambda: heard)
    box.interrupt(run.keywords["context"])
    return running.result()


def bash_takes_text_literally(box, run):
    run(f"cat > /tmp/Makefile <<'END'\n{SCRIPT}END")
    expect("a here-document", box.read("/tmp/Makefile").decode()[:40], SCRIPT[:40])
    expect("its output", run("cat /tmp/Makefile").stdout == SCRIPT, True)


def bash_has_no_history_expansion(_, run):
    expect("the cell", outcome(run('echo "done!now"')), ("done!now\n", None))


def bash_reports_syntax_errors(_, run):
    cell = run('echo "open')
    expect("an unclosed quote", ("unexpected EOF" in cell.stdout, cell.error and cell.error.value), (True, "2"))
    expect("the next cell", outcome(run("echo next # \\")), ("next\n", None))
    expect("NUL", outcome(run("echo a\0b")), ("", ("ValueError", "a cell in Bash cannot contain NUL")))


def bash_refuses_what_it_cannot_receive(_, run):
    for character in "\ud83d", "\udcff":
        raised(cocoon_sandbox.KernelError, "unpaired surrogate", run, f"echo {character}")
    expect("a pair", outcome(run("echo \U0001f600")), ("\U0001f600\n", None))


def bash_has_no_input(_, run):
    expect("the cell", outcome(run("read line\necho next\ncat")), ("next\n", None))


def bash_output_is_exact(_, run):
    expect("an unfinished line", outcome(run("printf '(word) '")), ("(word) ", None))
    expect("many lines", run("seq 5000").stdout == "".join(f"{n + 1}\n" for n in range(5000)), True)
    expect("a picture", run("printf '\\x89PNG\\r\\n\\x1a\\n%0300d' | display").results[0].png[:4], b"\x89PNG")


def bash_keeps_its_state(_, run):
    run("declare -A map=([k]=v); f() { echo f; }; alias g=f; cd /tmp")
    expect("the next cell", outcome(run("g; echo ${map[k]} $PWD")), ("f\nv /tmp\n", None))


def bash_may_change_its_prompt_and_streams(box, run):
    expect("a new prompt", outcome(run("PS1='(.venv) $ ' PROMPT_COMMAND=:; echo one")), ("one\n", None))
    expect("a redirection", outcome(run("exec >/tmp/log 2>&1; echo two")), ("", None))
    expect("a failure after it", outcome(run("(exit 4)")), ("", ("", "4")))
    expect("the file", box.read("/tmp/log"), b"two\n")


def bash_reports_its_end(box, run):
    for code, cause in (("set -e; false", "code 1"), ("sleep 999 & exit 0", "code 0"), ("kill -KILL $$", "signal 9")):
        run("x=1; cd /", env={"B": "b"})
        error = run(code).error
        expect(code, error and (error.name, cause in error.value), ("DeadKernelError", True))
        expect("the new shell", run("echo ${x-lost} ${B-none} $A $PWD").stdout, "lost none of the claim /home/user\n")
    box.shell(f"kill -KILL {run('echo $$').stdout}")
    expect("an end between cells", run("echo ran").error.name, "DeadKernelError")
    expect("the new shell", run("pwd").stdout, "/home/user\n")


def bash_reports_an_interrupt(box, run):
    cell = interrupted(box, run, "x=1; sh -c 'printf begun; exec sleep 999'\nx=2")
    expect("the error", outcome(cell)[1], ("KeyboardInterrupt", "130"))
    expect("the next cell", outcome(run("echo $x")), ("1\n", None))


def python_timeout_spares_earlier_processes(box, run):
    run("import os, subprocess; server = subprocess.Popen(['sh', '-c', 'while sleep 0.1; do :; done'])")
    for code in ("import time; time.sleep(999)", "os.system('sleep 998')", "subprocess.run('sleep 998; :', shell=True)"):
        raised(cocoon_sandbox.Timeout, "timed out", run, code, timeout=2)
        expect(f"the server after {code}", run("print(server.poll())").stdout, "None\n")
    wait("the cells' own processes have ended", PATIENCE, lambda: box.shell("pgrep -fx 'sleep 998'").exit_code == 1)


def python_reports_an_unknown_magic(_, run):
    cell = run("%unknown\nprint('on')")
    expect("the cell", (cell.stdout, cell.error and cell.error.name), ("", "UsageError"))


def python_shows_help(_, run):
    expect_in("the cell", "Return the number of items", run("len?").stdout)


def python_shows_a_displays_last_value(_, run):
    cell = run("shown = display(0, display_id=True)\nfor n in range(100): shown.update(n + 1)")
    expect("the results", [each.text for each in cell.results], ["0", "100"])


def python_hears_earlier_workers(_, run):
    run("import concurrent.futures as f; threads = f.ThreadPoolExecutor(1); threads.submit(int).result()")
    expect("a thread", run("threads.submit(print, 'thread').result()").stdout, "thread\n")


def python_exit_ends_the_cell(_, run):
    for name in ("exit", "quit", "__import__('sys').exit"):
        expect(name, outcome(run(f"x = 1; {name}(3); print('on')")), ("", ("SystemExit", "3")))
        expect("the variables", run("x").text, "1")
    expect("without parentheses", outcome(run("exit")), ("", ("SystemExit", "")))


def python_keeps_all_output_of_children(_, run):
    run("import os, subprocess, sys")
    for _ in range(20):
        cell = run("os.write(2, b'e'); os.write(1, '€'.encode() * 20000);")
        expect("characters, and stderr", (cell.stdout.count("€"), len(cell.stdout), cell.stderr), (20000, 20000, "e"))


def python_children_may_be_given_its_stream(_, run):
    expect("the cell", run("import subprocess, sys; subprocess.run(['echo', 'child'], stdout=sys.stdout);").stdout, "child\n")


def python_takes_strings_literally(box, run):
    text = "\n".join(["", ">>> 1", "... 2", "\t%magic", "!ls", "In [1]: x", "  ", "len?", ""])
    expect("a string", run(f'print("""{text}""", end="")').stdout, text)
    run(f"\n%%writefile /tmp/text\nfirst{text}")
    expect("a file", box.read("/tmp/text").decode(), f"first{text}")
    expect("pasted code", [run(code).text for code in ("\n  x = 1\n  x", "# two\n>>> (1 +\n... 1)", "In [1]: 3")], ["1", "2", "3"])


def failures(box):
    """Runs every check, and returns the names of those that have failed."""
    failed = []
    for name, check in list(globals().items()):
        if (language := name.partition("_")[0]) in ("bash", "python"):
            context = box.create_context(language)
            try:
                check(box, functools.partial(box.run_code, context=context, timeout=PATIENCE))
            except (Mismatch, cocoon_sandbox.Error) as error:
                print(f"     {name}: {error}", flush=True)
                failed.append(name)
            box.remove_context(context)
    return failed
