# /// script
# dependencies = ["celery[redis]==5.7.0"]
# ///
"""celery 5.7: tasks, results, groups, chords"""
# Needs: the home

from celery_app import main

main()
