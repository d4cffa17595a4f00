"""The runner behind hack/check. plan.py says what runs, schedule.py runs it, and report.py adds up the results."""
