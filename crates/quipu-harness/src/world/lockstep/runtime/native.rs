//! Prepares a native binary for the shim in the directory `native`, which the dynamic linker preloads.
//! The *shim* is a library that runs the unchanged binary in virtual time.
//!
//! The shim is embedded as C source and compiled with the user's `cc` on first use. It therefore matches their C
//! library, and building Quipu needs no C compiler.

use std::env::consts::{ARCH, OS};
use std::path::PathBuf;
use std::process::Command;

use super::cache::{self, Cache};
use super::detect::find;
use super::{RuntimeError, find_tool, run};

const FILES: &[(&str, &str)] = embed!("native":
    "shim.h", "start.c", "link.c", "scheduler.c", "threads.c", "locks.c", "c11.c", "clock.c", "random.c",
    "descriptors.c", "streams.c", "syscall.c", "escapes.c"
);

/// The compiler's options. C++ exceptions pass through `pthread_once`. Fortified headers would define `read` and `poll`
/// themselves.
const OPTIONS: [&str; 8] = [
    "-std=gnu11",
    "-O1",
    "-shared",
    "-fPIC",
    "-pthread",
    "-fexceptions",
    "-U_FORTIFY_SOURCE",
    "-Wl,-z,initfirst",
];

/// The magic number of ELF, followed by the marks for 64 bits and little-endian.
const ELF_HEADER: &[u8] = b"\x7fELF\x02\x01";

/// The type of the program header that names the dynamic linker.
const PT_INTERP: usize = 3;

/// The reason why the shim cannot be loaded into a binary.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Obstacle {
    pub(super) cause: &'static str,
    pub(super) hint: &'static str,
}

/// Checks that the shim can be loaded into a binary on this machine.
pub(super) fn check(binary: &[u8]) -> Result<(), Obstacle> {
    check_on(OS, ARCH, binary)
}

fn check_on(os: &str, arch: &str, binary: &[u8]) -> Result<(), Obstacle> {
    let reject = |cause, hint| Err(Obstacle { cause, hint });
    // The values of the ELF header's field `e_machine`, which is at offset 18.
    let machine = match (os, arch) {
        ("linux", "x86_64") => 62,
        ("linux", "aarch64") => 183,
        _ => {
            return reject(
                "it is a native binary, whose clock Quipu can replace only on Linux (x86-64 and ARM64)",
                "Use a Linux container, or build a Rust node on the runtime of `quipu new`",
            );
        }
    };
    if !binary.starts_with(ELF_HEADER) || read_le(binary, 18, 2) != Some(machine) {
        return reject(
            "it is not a native binary for this machine",
            "Build it here",
        );
    }

    let dynamically = "Link it dynamically with glibc (no -static, crt-static or musl target)";
    match dynamic_linker(binary) {
        None => reject(
            "it is linked statically, so Quipu cannot replace its clock and threads",
            dynamically,
        ),
        Some(linker) if find(linker, b"ld-linux").is_none() => {
            reject("it uses another C library than glibc", dynamically)
        }
        Some(_)
            if [b"__asan_init", b"__tsan_init"]
                .iter()
                .any(|name| find(binary, *name).is_some()) =>
        {
            reject(
                "its sanitizer replaces the same functions as Quipu",
                "Build it without -fsanitize",
            )
        }
        Some(_) => Ok(()),
    }
}

/// Returns the path of the dynamic linker that a 64-bit ELF file names.
fn dynamic_linker(binary: &[u8]) -> Option<&[u8]> {
    // The ELF header's fields `e_phoff`, `e_phentsize` and `e_phnum` locate the program headers.
    let table = read_le(binary, 32, 8)?;
    let entry_size = read_le(binary, 54, 2)?;
    let count = read_le(binary, 56, 2)?;

    let mut headers = (0..count).filter_map(|index| binary.get(table..)?.get(index * entry_size..));
    let header = headers.find(|header| read_le(header, 0, 4) == Some(PT_INTERP))?;

    // The program header's fields `p_offset` and `p_filesz`.
    let offset = read_le(header, 8, 8)?;
    let size = read_le(header, 32, 8)?;
    binary.get(offset..)?.get(..size)
}

/// Reads a little-endian number of at most eight bytes.
fn read_le(bytes: &[u8], offset: usize, size: usize) -> Option<usize> {
    let mut digits = [0; 8];
    digits[..size].copy_from_slice(bytes.get(offset..offset + size)?);
    u64::from_le_bytes(digits).try_into().ok()
}

/// The compiled shim. `LD_PRELOAD` cannot hold a path with a space, so the shim is found through `LD_LIBRARY_PATH`.
pub(super) struct Shim {
    pub(super) directory: PathBuf,
    pub(super) name: String,
}

/// Compiles the shim, unless the cache has it.
pub(super) fn build(cache: &Cache, report: &mut dyn FnMut(&str)) -> Result<Shim, RuntimeError> {
    let directory = cache.unpack(FILES)?;
    if directory.to_string_lossy().contains([':', ';']) {
        return Err(RuntimeError::UnsearchableCache(directory));
    }

    let name = format!("quipu-shim-{ARCH}.so");
    let library = directory.join(&name);
    if library.is_file() {
        return Ok(Shim { directory, name });
    }

    let what = "a C compiler, which builds the shim for native programs, or leave out --virtual";
    let mut command = Command::new(find_tool("cc", what)?);
    report("Compiling the shim for native programs (only once)");

    let output = cache::temporary(&library);
    let sources = FILES
        .iter()
        .map(|(name, _)| *name)
        .filter(|name| *name != "shim.h");
    command
        .current_dir(&directory)
        .args(OPTIONS)
        .args(sources)
        .arg("-ldl")
        .arg("-o")
        .arg(&output);
    run(&mut command).map_err(RuntimeError::ShimBuild)?;

    cache::publish(&output, &library)?;
    Ok(Shim { directory, name })
}

#[cfg(test)]
mod tests {
    use quipu_node::Rng;

    use super::*;

    /// An ELF file for x86-64 with one program header.
    fn elf(header_type: u8, linker: &str) -> Vec<u8> {
        let mut file = [ELF_HEADER, &[0; 114], linker.as_bytes()].concat();
        let size = u8::try_from(linker.len()).unwrap();
        for (offset, byte) in [
            (18, 62),
            (32, 64),
            (54, 56),
            (56, 1),
            (64, header_type),
            (72, 120),
            (96, size),
        ] {
            file[offset] = byte;
        }
        file
    }

    #[test]
    fn only_a_dynamic_binary_for_glibc_on_linux_is_accepted() {
        let glibc = elf(3, "/lib64/ld-linux-x86-64.so.2");
        assert_eq!(check_on("linux", "x86_64", &glibc), Ok(()));
        let cases = [
            ("macos", "aarch64", glibc.clone(), "only on Linux"),
            ("linux", "riscv64", glibc.clone(), "only on Linux"),
            (
                "linux",
                "aarch64",
                glibc.clone(),
                "not a native binary for this machine",
            ),
            ("linux", "x86_64", elf(1, ""), "linked statically"),
            (
                "linux",
                "x86_64",
                elf(3, "/lib/ld-musl-x86_64.so.1"),
                "another C library",
            ),
            (
                "linux",
                "x86_64",
                [&glibc[..], b"__asan_init"].concat(),
                "sanitizer",
            ),
        ];
        for (os, arch, binary, expected) in cases {
            let obstacle = check_on(os, arch, &binary).unwrap_err();
            assert!(obstacle.cause.contains(expected), "{obstacle:?}");
        }
    }

    #[test]
    fn a_corrupt_binary_causes_no_panic() {
        for seed in 0..2000 {
            let mut rng = Rng::new(seed);
            let mut binary = elf(3, "ld-linux");
            let start = rng.index(120);
            binary[start..=start + rng.index(8)].fill(0xff);
            binary.truncate(rng.index(200));
            let _ = check_on("linux", "x86_64", &binary);
        }
    }
}
