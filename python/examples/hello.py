from cocoon_sandbox import claim

with claim("python") as box:
    box.write("/tmp/hello.py", "import os; print('Hello from', os.uname().sysname, os.uname().release)")
    print(box.run(["python3", "/tmp/hello.py"], check=True).text)
