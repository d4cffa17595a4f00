"""What the tests do on the rig. `install` leaves the README's sandbox running as the only guest, and so does each further
stage but `uninstall`. They can therefore run in any order."""
