//! The Python package against a whole system: the program of its page as it stands, and what a bot relies on.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::stage::{self, Stage, built, first_program, said};

const PACKAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../python/throng");

/// The package as a wheel has it.
fn install(into: &Path) {
    let native = into.join("throng/_native");
    fs::create_dir_all(&native).expect("a folder");
    for file in fs::read_dir(PACKAGE).expect("the package") {
        let file = file.expect("an entry");
        if file.path().is_file() {
            fs::copy(file.path(), into.join("throng").join(file.file_name())).expect("copied");
        }
    }
    let library = built("libthrong_ffi.so");
    let made = Command::new(env!("CARGO_BIN_EXE_throng-bindgen"))
        .args(["generate", "--language", "python", "--no-format", "--out-dir"])
        .arg(&native)
        .arg(&library)
        .output()
        .expect("it runs");
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    fs::copy(&library, native.join("libthrong_ffi.so")).expect("copied");
    fs::write(
        native.join("__init__.py"),
        "from .throng import *  # noqa: F403\n",
    )
    .expect("written");
}

/// Runs a program with the package, as a user of a system.
fn run(stage: &Stage, program: &str, args: &[&str]) -> String {
    let path = stage.folder().join("program.py");
    fs::write(&path, program).expect("written");
    let mut python = Command::new("python3");
    python.arg(&path).args([&stage.edge, &stage.ca]).args(args);
    said(&mut python)
}

/// What a bot relies on: answers of Python's kinds, errors that say what to do, and a store that outlives it.
const BOT: &str = r#"
import asyncio, os, sys
from throng import Client, Error

edge, ca, token, folder = sys.argv[1:]

async def fetch():
    await asyncio.sleep(0)
    return token

async def main():
    own = dict(store=os.path.join(folder, "ann.db"), user="ann")
    async with Client([edge], ca, fetch, **own) as client:
        await client.create_group("bots")
        await client.create_channel("bots", "general")
        entries = await client.subscribe("bots", "general")
        first = await client.send("bots", "general", "one", id=7)
        again = await client.send("bots", "general", "one", id=7)
        assert again.repeat and again.place == first.place
        await client.send("bots", "general", b"two")
        async for entry in entries:
            assert (entry.sender, entry.body) == ("ann", b"one"), entry
            break
        # Whoever stops waiting misses nothing.
        waits = entries.events()
        assert (await anext(waits)).body == b"two"
        late = asyncio.ensure_future(anext(waits))
        await asyncio.sleep(0)
        late.cancel()
        await client.modify("bots", "general", first.place, "three")
        async for entry in entries:
            assert (entry.kind, entry.target, entry.body) == (2, first.place.seq, b"three"), entry
            break
        page = await client.history("bots", "general")
        assert [entry.body for entry in page.entries] == [b"three", b"two", b"three"], page
        assert "bots" in await client.groups() and "general" in await client.channels("bots")
        assert (await client.unread("bots"))["general"] == 0
        await client.create_channel("bots", "screen")
        chat = client.chat("bots", "screen")
        await client.send("bots", "screen", "shown")
        async for rows in chat:
            if [row.body for row in rows] == [b"shown"]:
                break
        client.has_read("bots", "screen", rows[-1].place)
        assert len(await client.current_channels()) >= 2
        async for listed in client.listed():
            if ("general", b"two") in [(of.channel, of.last.body) for of in listed if of.group == "bots"]:
                break
        await client.create_channel("bots", "order")
        texts = [str(number) for number in range(200)]
        await asyncio.gather(*(client.send("bots", "order", text) for text in texts[:100]))
        await asyncio.wait([asyncio.create_task(client.send("bots", "order", text)) for text in texts[100:]])
        page = await client.history("bots", "order", limit=300)
        assert [entry.body.decode() for entry in page.entries] == texts, page
        await client.background()
        await client.foreground()
        try:
            await client.send("elsewhere", "general", "x")
        except Error as error:
            assert error.code and not error.temporary, (error.code, str(error))
        else:
            raise AssertionError("sent to a group that is not there")
    async with Client([edge], ca, token, **own) as client:
        entries = await client.subscribe("bots", "general", stored=True)
        ack = await client.send("bots", "general", "four")
        async for entry in entries:
            assert entry.place == ack.place, entry
            break
        # An entry at which the bot fails comes again.
        failed = (await client.send("bots", "general", "five")).place
    try:
        async with Client([edge], ca, token, **own) as client:
            async for entry in await client.subscribe("bots", "general", stored=True):
                raise ValueError(entry.place == failed)
    except ValueError as error:
        assert error.args == (True,)
    async with Client([edge], ca, token, **own) as client:
        async for entry in await client.subscribe("bots", "general", stored=True):
            assert entry.place == failed, entry
            break
    try:
        async with Client([edge], ca, "no token"):
            raise AssertionError("let in without a token")
    except Error as error:
        assert error.code == "token_invalid", (error.code, error)
    print("holds")

asyncio.run(asyncio.wait_for(main(), 120))
"#;

/// A process that uses the SDK and forks, as under `multiprocessing` or gunicorn. An alarm ends a process that hangs.
const FORK: &str = r#"
import asyncio, gc, multiprocessing, os, signal, sys
from throng import Client, Error

edge, ca, token, folder = sys.argv[1:]
signal.alarm(120)

def client(store):
    return Client([edge], ca, token, store=os.path.join(folder, store), user="ann")

async def refused(call, text):
    try:
        await call
    except Error as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"no error with {text!r}")

async def begin():
    await closed.connect()
    await closed.close()
    await parent.connect()
    await parent.create_group("forks")
    await parent.create_channel("forks", "general")
    return await parent.subscribe("forks", "general"), parent.chat("forks", "general")

async def work(name):
    global parent, closed, entries, chat
    await refused(parent.send("forks", "general", "inherited"), "parent process")
    await refused(anext(aiter(entries)), "parent process")
    await refused(anext(aiter(chat)), "parent process")
    await refused(client("parent.db").connect(), "store of its own")
    await parent.close()
    del parent, closed, entries, chat
    gc.collect()
    async with client(f"{name}.db") as own:
        await own.send("forks", "general", name)

def child(name):
    signal.alarm(60)
    asyncio.run(work(name))

async def end():
    await parent.send("forks", "general", "parent")
    bodies = [(await anext(aiter(entries))).body for _ in range(4)]
    assert sorted(bodies) == [b"one", b"parent", b"raw", b"two"], bodies
    await parent.close()

parent, closed = client("parent.db"), client("closed.db")
entries, chat = asyncio.run(begin())
workers = [multiprocessing.get_context("fork").Process(target=child, args=(name,)) for name in ("one", "two")]
for worker in workers:
    worker.start()
for worker in workers:
    worker.join()
    assert worker.exitcode == 0, worker.exitcode
# These end with the shutdown of the interpreter, one of them with all that it has inherited.
for uses_sdk in (True, False):
    if (pid := os.fork()) == 0:
        signal.alarm(60)
        if uses_sdk:
            child("raw")
        sys.exit(0)
    assert os.waitpid(pid, 0)[1] == 0
asyncio.run(end())
print("holds")
"#;

/// Runs a check over files of the package, with what was generated for it beside.
fn check(python: &Path, package: &Path, args: &[&str], files: &[&str]) {
    let settings = concat!(env!("CARGO_MANIFEST_DIR"), "/../../python/pyproject.toml");
    fs::copy(settings, package.join("pyproject.toml")).expect("copied");
    let checked = Command::new(python)
        .current_dir(package)
        .arg("-m")
        .args(args)
        .args(files)
        .output()
        .expect("it runs");
    assert!(
        checked.status.success(),
        "{args:?}: {}",
        String::from_utf8_lossy(&checked.stdout)
    );
}

#[test]
fn the_package_is_typed_and_written_as_usual() {
    let place = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("checks");
    let wanted = concat!(env!("CARGO_MANIFEST_DIR"), "/../../python/checks.txt");
    let Some(python) = throng_tools::python(&place, Path::new(wanted)) else {
        return;
    };
    let folder = tempfile::tempdir().expect("a folder");
    install(folder.path());
    let observer = concat!(env!("CARGO_MANIFEST_DIR"), "/../../python/scripts/observer.py");
    let all = ["throng/__init__.py", observer];
    check(&python, folder.path(), &["ruff", "check"], &all);
    check(&python, folder.path(), &["ruff", "format", "--check"], &all);
    check(&python, folder.path(), &["mypy"], &all[..1]);
}

#[test]
fn the_program_of_the_page_runs_as_it_stands_and_a_bot_gets_what_it_relies_on() {
    if !throng_tools::has("python3") {
        return;
    }
    let stage = Stage::set();
    install(stage.folder());
    let token = stage.token("ann");
    let said = run(&stage, &first_program("python"), &[&token]);
    assert!(said.ends_with(" ann hello\n"), "{said}");
    let folder = stage.folder().display().to_string();
    assert_eq!(run(&stage, BOT, &[&token, &folder]), "holds\n");
    assert_eq!(run(&stage, FORK, &[&token, &folder]), "holds\n");
}

#[test]
fn a_program_in_python_observes_a_replay_in_which_it_is_killed() {
    if !throng_tools::has("python3") {
        return;
    }
    let folder = tempfile::tempdir().expect("a folder");
    install(folder.path());
    let report = stage::replay(
        "python3 clients/python/scripts/observer.py",
        &[("PYTHONPATH", folder.path())],
    );
    assert_eq!(report["chaos"]["observer-kill"]["done"], 2);
}
