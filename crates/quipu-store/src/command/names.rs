//! The search for a command by its name.

use super::{COMMANDS, Command};

/// Longest name of a command.
const NAME: usize = 24;

/// For each letter, and after the last one, the position of the first command that does not come before it.
static BY_LETTER: [usize; 27] = {
    let (mut first, mut letter, mut at) = ([0; 27], 0, 0);
    while letter < 27 {
        while at < COMMANDS.len() && COMMANDS[at].name.as_bytes()[0] < b'a' + letter {
            at += 1;
        }
        first[letter as usize] = at;
        letter += 1;
    }
    first
};

impl Command {
    /// Returns true if the first argument is the name of a subcommand.
    #[inline]
    pub const fn has_subcommands(&self) -> bool {
        self.keys.0 == 2 && self.keys.1 == 2
    }

    /// Returns the command with this name. Case is ignored.
    pub fn find(name: &[u8]) -> Option<&'static Self> {
        let mut buffer = [0; NAME];
        let lower = buffer.get_mut(..name.len())?;
        lower.copy_from_slice(name);
        lower.make_ascii_lowercase();
        let letter = usize::from(lower.first()?.checked_sub(b'a')?);
        let commands = &COMMANDS[*BY_LETTER.get(letter)?..*BY_LETTER.get(letter + 1)?];
        let at = commands.binary_search_by(|command| command.name.as_bytes().cmp(lower)).ok()?;
        Some(&commands[at])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_in_order_and_found() {
        assert!(COMMANDS.is_sorted_by(|one, next| one.name < next.name));
        for command in COMMANDS {
            assert!(command.name.len() <= NAME);
            assert_eq!(Command::find(command.name.to_uppercase().as_bytes()).unwrap().name, command.name);
        }
        assert!(Command::find(b"no").is_none() && Command::find(&[b'a'; 100]).is_none());
    }
}
